package subjects

import (
	"context"

	"cloakroom"
	"cloakroom/node/api"
	"cloakroom/node/policy"
)

// EraseFields erases fields as a PATCH with null does, and returns a signed receipt. A name
// also covers the retired fields that had it.
func (r Rights) EraseFields(ctx context.Context, req *api.Request, id cloakroom.Pseudonym, names [][]byte) ([]byte, error) {
	item := api.Deposit{ID: id, HasID: true}
	for _, name := range req.Caller.(*caller).withRetired(names) {
		item.Fields = append(item.Fields, api.FieldValue{Name: []byte(name), Kind: api.Null})
	}
	req.IdempotencyKey = nil // a replay would erase nothing, and its receipt could be false
	w := &write{req: req, action: policy.Update, items: []api.Deposit{item}, results: make([]api.Deposited, 1)}
	if err := r.s.write(ctx, w); err != nil {
		return nil, err
	}
	body := r.s.receiptOf(id, uint32(r.s.now().Unix()), w.results[0].Version)
	body.Statement, body.Fields = "fields no longer served", w.rules.names(w.named)
	return r.s.sign(contextFields, body), nil
}

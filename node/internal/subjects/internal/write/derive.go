package write

import (
	"context"
	"slices"

	"cloakroom"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/record"
)

// errDerived ends an attempt that has derived keys. A revocation, an erasure or a block can take effect during that
// slow step, so the write starts again and keeps the keys. A caller sees this error only if the schema keeps
// changing.
var errDerived = cloakroom.Because(cloakroom.ErrUnavailable, "the schema changed during every attempt")

// slowValue names a value of a slow field in a request.
type slowValue struct {
	item  int
	field cloakroom.FieldNumber
}

// slowKey returns the key that was derived for a field of item i, or nil.
func (w *write) slowKey(i int, f *access.Field) *record.SlowKey {
	for k, v := range w.slowValues {
		if v == (slowValue{i, f.Number}) && w.slowKeys[k].Header.Cost() == f.KDF {
			return &w.slowKeys[k]
		}
	}
	return nil
}

// derive derives a key for each slow value that the write stores, and then returns errDerived. It returns nil if
// no key is missing.
func (w *write) derive(ctx context.Context) error {
	var keys []record.SlowKey
	var values []slowValue
	for i := range w.items {
		for j, v := range w.drafts[i].values {
			if !v.field.Slow || !w.stores(i, j) || w.slowKey(i, v.field) != nil {
				continue
			}
			header, err := w.Records.NewSlowHeader(v.field.KDF)
			if err != nil {
				return err
			}
			keys = append(keys, record.SlowKey{Header: header})
			values = append(values, slowValue{i, v.field.Number})
		}
	}
	if len(keys) == 0 {
		return nil
	}
	defer clear(keys)
	if err := w.Slow.Run(ctx, w.req.Request, len(keys), func(k int) { w.Records.DeriveSlow(&keys[k]) }); err != nil {
		return err
	}
	defer clear(w.slowKeys) // wipes the old list, which the next line replaces
	w.slowKeys = slices.Concat(w.slowKeys, keys)
	w.slowValues = append(w.slowValues, values...)
	return errDerived
}

// stores reports whether value j of item i is stored. A null is not, nor a value that a login finds already there.
func (w *write) stores(i, j int) bool {
	if w.items[i].Fields[j].Kind == api.Null {
		return false
	}
	return w.person == nil || !w.person.now.Has.Has(w.drafts[i].values[j].field.Number)
}

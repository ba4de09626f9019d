package api

import (
	"context"
	"encoding/json"
	"slices"

	"cloakroom"
	"cloakroom/internal/problem"
	"cloakroom/securemem"
)

// TieBatchFunc ties the sources of people, who all have an id and a subject, and reports which ties hold.
type TieBatchFunc func(ctx context.Context, req *Request, batch *Check) ([]bool, error)

var tieBatchResource = resource{post: &call{name: "tie-batch", people: writes, serve: handleTieBatch, body: MaxBatchBody}}

// handleTieBatch serves POST /v1/subjects/sources. Its body is that of a check.
func handleTieBatch(x *exchange) (err error) {
	var batch Check
	securemem.Do(func() { err = x.decoder.check(x.req.Body, cloakroom.MaxBatchSubjects, &batch) })
	defer clear(batch.People)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(batch.People, func(p Checked) bool { return p.ID == cloakroom.Pseudonym{} || p.Subject == nil }); i >= 0 {
		return inItem(i, problem.Malformed("id and subject are required"))
	}
	tied, err := x.server.routes.TieBatch(x.ctx, &x.req, &batch)
	if err != nil {
		return err
	}
	answer, err := json.Marshal(map[string][]bool{"tied": tied})
	if err != nil {
		return err
	}
	return x.sendJSON(answer)
}

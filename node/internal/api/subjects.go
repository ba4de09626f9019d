package api

import (
	"context"
	"net/http"
	"slices"

	"cloakroom"
	"cloakroom/internal/problem"
	"cloakroom/securemem"
)

// Writer stores people under their pseudonyms.
type Writer interface {
	// Deposit stores a new subject under an id that the service draws.
	Deposit(ctx context.Context, req *WriteRequest, d *Deposit) (Deposited, error)
	// DepositBatch stores each item atomically and fills results, which has one for each item. An error means
	// that nothing was written; Faults then lists all faulty items. Otherwise each item's error is in its result.
	DepositBatch(ctx context.Context, req *WriteRequest, batch Batch, results []Deposited) error
	// Put creates or replaces the subject with this id.
	Put(ctx context.Context, req *WriteRequest, id cloakroom.Pseudonym, d *Deposit) (Deposited, error)
	// Patch changes the named fields; kind Null erases one. d has no domain.
	Patch(ctx context.Context, req *WriteRequest, id cloakroom.Pseudonym, d *Deposit) (Deposited, error)
}

// handleDeposit serves POST /v1/subjects.
func handleDeposit(x *exchange) error {
	if x.write.HasIfMatch {
		return problem.Malformed("header If-Match is not allowed for a new subject")
	}
	if err := x.decodeDeposit(); err != nil {
		return err
	}
	done, err := x.server.routes.Writer.Deposit(x.ctx, &x.write, &x.subject)
	if err != nil {
		return err
	}
	return x.sendDeposited(http.StatusCreated, &done)
}

// decodeDeposit reads the body into x.subject. Like every decoding of values it
// runs in [securemem.Do], which wipes the registers that copied them.
func (x *exchange) decodeDeposit() (err error) {
	securemem.Do(func() { err = x.decoder.deposit(x.req.Body, &x.subject) })
	return err
}

// handlePut serves PUT /v1/subjects/{id}.
func handlePut(x *exchange) error {
	id, err := cloakroom.ParsePseudonym(bytesOf(x.id))
	if err != nil {
		return err
	}
	if err := x.decodeDeposit(); err != nil {
		return err
	}
	done, err := x.server.routes.Writer.Put(x.ctx, &x.write, id, &x.subject)
	if err != nil {
		return err
	}
	return x.sendDeposited(done.status(), &done)
}

var errMergesObjects = cloakroom.Because(cloakroom.ErrMediaType,
	"a field that is an object is replaced whole, not merged: send all of it, as application/json")

// handlePatch serves PATCH /v1/subjects/{id}.
func handlePatch(x *exchange) error {
	id, err := cloakroom.ParsePseudonym(bytesOf(x.id))
	if err != nil {
		return err
	}
	securemem.Do(func() { err = x.decoder.patch(x.req.Body, &x.subject) })
	if err != nil {
		return err
	}
	if mergesObjects(x.r.Header, x.subject.Fields) {
		return errMergesObjects
	}
	done, err := x.server.routes.Writer.Patch(x.ctx, &x.write, id, &x.subject)
	if err != nil {
		return err
	}
	return x.sendDeposited(http.StatusOK, &done)
}

// handleDepositBatch serves POST /v1/subjects/batch.
func handleDepositBatch(x *exchange) error {
	if x.write.HasIfMatch {
		return problem.Malformed("header If-Match is not allowed for a batch")
	}
	var batch Batch
	var err error
	securemem.Do(func() { batch, err = x.decoder.batch(x.req.Body) })
	defer clear(batch.Items)
	if err != nil {
		return err
	}
	x.shrinkTurn(workBytes)
	results := make([]Deposited, len(batch.Items))
	defer clear(results)
	if err := x.server.routes.Writer.DepositBatch(x.ctx, &x.write, batch, results); err != nil {
		return err
	}
	for i := range results {
		if congested(results[i].Err) {
			x.server.congested.Add(1)
			break
		}
	}
	x.setIndex()
	// Reserve the space now. If append had to move the buffer, the old copy of the pseudonyms would not be wiped.
	buf := slices.Grow(x.begin(), resultsBytes(results))
	buf = append(buf, `{"results":[`...)
	for i := range results {
		if i > 0 {
			buf = append(buf, ',')
		}
		buf = appendDeposited(buf, &results[i])
	}
	return x.sendPlain(http.StatusOK, typeJSON, append(buf, ']', '}'))
}

// Bounds of the JSON of one result of a batch.
const (
	maxResultBytes        = 96
	maxRefusedResultBytes = 256
)

// resultsBytes bounds the answer to a batch.
func resultsBytes(results []Deposited) int {
	size := 0
	for i := range results {
		if results[i].Err == nil {
			size += maxResultBytes
		} else {
			size += maxRefusedResultBytes
		}
	}
	return size
}

// sendDeposited answers a write of one subject with its id and version, or returns the write's error.
func (x *exchange) sendDeposited(status int, done *Deposited) error {
	if done.Err != nil {
		return done.Err
	}
	var created *cloakroom.Pseudonym
	if status == http.StatusCreated {
		created = &done.ID
	}
	x.setTag(done.Version, created)
	x.setIndex()
	body := appendDeposited(x.begin(), done)
	if x.holder.Creates { // tell the form that its person is new, even on a retry after the answer with 201 was lost
		body = append(body[:len(body)-1], `,"deposit":true}`...)
	}
	return x.sendPlain(status, typeJSON, body)
}

// setIndex sets the Cloakroom-Index header, if the service has supplied one.
func (x *exchange) setIndex() {
	if len(x.write.ReplyIndex) > 0 {
		x.header()["Cloakroom-Index"] = []string{string(x.write.ReplyIndex)}
	}
}

// appendDeposited appends {"id","version"}, or {"id","problem"}.
func appendDeposited(dst []byte, done *Deposited) []byte {
	dst = append(dst, `{"id":"`...)
	dst = done.ID.AppendText(dst)
	if done.Err != nil {
		dst = append(dst, `","problem":`...)
		dst = appendProblemHead(dst, problem.Data.Of(done.Err))
		return append(dst, '}', '}')
	}
	dst = append(dst, `","version":"`...)
	dst = appendVersion(dst, done.Version)
	return append(dst, '"', '}')
}

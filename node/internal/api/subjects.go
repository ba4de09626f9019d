package api

import (
	"net/http"
	"slices"
	"strconv"

	"cloakroom"
	"cloakroom/internal/problem"
	"cloakroom/securemem"
)

// handleDeposit serves POST /v1/subjects.
func handleDeposit(x *exchange) error {
	if x.req.HasIfMatch {
		return problem.Malformed("header If-Match is not allowed for a new subject")
	}
	if err := x.decodeDeposit(); err != nil {
		return err
	}
	done, err := x.server.service.Deposit(x.ctx, &x.req, &x.subject)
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
	done, err := x.server.service.Put(x.ctx, &x.req, id, &x.subject)
	if err != nil {
		return err
	}
	status := http.StatusOK
	if done.Created {
		status = http.StatusCreated
	}
	return x.sendDeposited(status, &done)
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
	done, err := x.server.service.Patch(x.ctx, &x.req, id, &x.subject)
	if err != nil {
		return err
	}
	return x.sendDeposited(http.StatusOK, &done)
}

// handleErase serves DELETE /v1/subjects/{id}.
func handleErase(x *exchange) error {
	if err := x.boolOfQuery("block_source", &x.req.BlockSource); err != nil {
		return err
	}
	return x.sendAbout(func(id cloakroom.Pseudonym) ([]byte, error) {
		return x.server.service.Erase(x.ctx, &x.req, id)
	})
}

// handleReceipt serves GET /v1/subjects/{id}/receipt.
func handleReceipt(x *exchange) error {
	id, err := cloakroom.ParsePseudonym(bytesOf(x.id))
	if err != nil {
		return err
	}
	receipt, missing, err := x.server.service.FilesReceipt(x.ctx, &x.req, id)
	if err != nil {
		return err
	}
	if missing > 0 {
		body := append(x.begin(), `{"nodes_missing":`+strconv.Itoa(missing)+`}`...)
		return x.sendPlain(http.StatusAccepted, typeJSON, body)
	}
	return x.sendJSON(receipt)
}

// handleDepositBatch serves POST /v1/subjects/batch.
func handleDepositBatch(x *exchange) error {
	if x.req.HasIfMatch {
		return problem.Malformed("header If-Match is not allowed for a batch")
	}
	var items []Deposit
	var err error
	securemem.Do(func() { items, err = x.decoder.batch(x.req.Body) })
	defer clear(items)
	if err != nil {
		return err
	}
	x.shrinkTurn(workBytes)
	x.req.IfAbsent = x.decoder.ifAbsent
	x.req.KeepOmitted = x.decoder.keepOmitted
	results := make([]Deposited, len(items))
	defer clear(results)
	if err := x.server.service.DepositBatch(x.ctx, &x.req, items, results); err != nil {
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
	if len(x.req.ReplyIndex) > 0 {
		x.header()["Cloakroom-Index"] = []string{string(x.req.ReplyIndex)}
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

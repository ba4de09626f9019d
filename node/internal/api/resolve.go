package api

import (
	"context"
	"net/http"
	"strconv"
	"strings"

	"cloakroom"
	"cloakroom/internal/problem"
)

// Reader reads the values of people.
type Reader interface {
	// Resolve writes the subjects of q.IDs (which are distinct) into reply.
	// When none could be answered it returns [cloakroom.ErrUnavailable].
	Resolve(ctx context.Context, req *Request, q *Query, reply *ResolveReply) error
	// Get writes one subject into reply. An empty Query.Fields asks for every
	// field the caller may have.
	Get(ctx context.Context, req *Request, id cloakroom.Pseudonym, q *Query, reply *SubjectReply) error
}

// Query says which fields of which subjects are asked for.
type Query struct {
	IDs    []cloakroom.Pseudonym // distinct, in order of first appearance; may be empty
	Asked  int                   // entries in the request, duplicates and invalid ones included
	Fields [][]byte              // distinct names, as the caller wrote them
	Form   []byte                // empty: the form of the grant

	// PartialBudget asks for the people who fit the budget, if not all do.
	PartialBudget bool
}

// handleResolve serves POST /v1/resolve.
func handleResolve(x *exchange) error {
	x.server.reads.Note(x.start)
	purpose := x.req.Purpose
	if err := x.decoder.resolve(x.req.Body, &x.query, &purpose); err != nil {
		return err
	}
	if err := x.setPurpose(purpose); err != nil {
		return err
	}
	reply := &x.resolveReply
	reply.prepare(x.ctx, x.server.pool, &x.query)
	reply.partial = x.decoder.partial
	if prefersOrder(x.r.Header) {
		reply.order.remember(&x.query)
	}
	var err error
	if x.server.browser != nil {
		err = x.server.routes.Holders.ResolveGranted(x.ctx, &x.req, &x.query, reply)
	} else {
		err = x.server.routes.Reader.Resolve(x.ctx, &x.req, &x.query, reply)
	}
	if err != nil {
		return err
	}
	if _, err := reply.Content(); err != nil {
		return err
	}
	if x.server.browser != nil {
		if err := x.reserve(int64(len(reply.buf))); err != nil {
			return err
		}
	}
	x.setResolveRetryAfter(reply)
	x.setWithheld(reply.Withheld, x.query.Fields)
	return x.send(http.StatusOK, typeJSON, reply.buf)
}

// setResolveRetryAfter says when to ask again for the ids that are unavailable or over the budget, if there are any.
func (x *exchange) setResolveRetryAfter(reply *ResolveReply) {
	if len(reply.unavailable) > 0 {
		x.header()["Retry-After"] = oneSecond
	} else if reply.budgetWait > 0 {
		x.header()["Retry-After"] = []string{strconv.Itoa(int(reply.budgetWait.Seconds()))}
	}
}

// setPurpose takes the purpose of a body, which must agree with the header.
func (x *exchange) setPurpose(purpose []byte) error {
	if len(x.req.Purpose) > 0 && string(x.req.Purpose) != string(purpose) {
		return problem.Malformed("purpose differs from the header Cloakroom-Purpose")
	}
	x.req.Purpose = purpose
	return nil
}

// handleGet serves GET /v1/subjects/{id}.
func handleGet(x *exchange) error {
	x.server.reads.Note(x.start)
	id, err := cloakroom.ParsePseudonym(bytesOf(x.id))
	if err != nil {
		return err
	}
	if err := x.fieldsOfQuery(x.r.URL.RawQuery); err != nil {
		return err
	}
	if x.r.Header[consistencyHeader] == nil {
		x.req.Level = cloakroom.Linearizable // forms are filled from the answer
	}
	reply := &x.subjectReply
	reply.renew = nil
	if err := reply.begin(x.ctx, x.server.pool, 2<<10, false); err != nil {
		return err
	}
	if err := x.server.routes.Reader.Get(x.ctx, &x.req, id, &x.query, reply); err != nil {
		return err
	}
	if reply.err != nil {
		return reply.err
	}
	x.setTag(reply.version, nil)
	x.setWithheld(reply.Withheld, x.query.Fields)
	if x.unchanged(reply) {
		return x.send(http.StatusNotModified, nil, x.begin())
	}
	x.setRenew(reply)
	return x.send(http.StatusOK, typeJSON, reply.buf)
}

// fieldsOfQuery parses "fields=a,b" or "fields=a&fields=b", the only parameter. It decodes no escape but the
// comma's, which many libraries write. Field names need none, and other text does not belong in a URL.
func (x *exchange) fieldsOfQuery(query string) error {
	if query == "" {
		return nil
	}
	list, ok := strings.CutPrefix(query, "fields=")
	for _, separator := range [...]string{"&fields=", "%2C", "%2c"} {
		list = strings.ReplaceAll(list, separator, ",")
	}
	if !ok || strings.ContainsAny(list, "&%+=;") {
		return problem.Malformed("the query string must be fields=name,name")
	}
	d := &x.decoder
	d.names = d.names[:0]
	for more := true; more; {
		var name string
		name, list, more = strings.Cut(list, ",")
		if !isWord(bytesOf(name)) || len(d.names) == cloakroom.MaxFields {
			return problem.Malformed("fields in the query string are malformed")
		}
		var err error
		if d.names, err = addName(d.names, bytesOf(name)); err != nil {
			return err
		}
	}
	x.query.Fields = d.names
	return nil
}

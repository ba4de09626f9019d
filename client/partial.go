package client

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"cloakroom"
)

// unsupportedFor is how long the client remembers that a node refused "partial" or "partial_budget" in a resolve. After that it
// tries them again, because the node may have been upgraded.
const unsupportedFor = time.Minute

// resolveRequest is the body of a resolve.
type resolveRequest struct {
	ids     []cloakroom.Pseudonym
	Fields  []string `json:"fields"`
	Form    string   `json:"form,omitempty"`
	Purpose string   `json:"purpose,omitempty"`
	Partial bool     `json:"partial,omitempty"`

	PartialBudget bool `json:"partial_budget,omitempty"`
}

// encode returns the JSON body. It writes the ids without encoding/json, because they need no escapes.
func (r *resolveRequest) encode() []byte {
	rest, _ := json.Marshal(r) // cannot fail
	body := make([]byte, 0, len(`{"ids":[]`)+len(r.ids)*(cloakroom.PseudonymTextLen+len(`"",`))+len(rest))
	body = append(body, `{"ids":[`...)
	for i, id := range r.ids {
		if i > 0 {
			body = append(body, ',')
		}
		body = append(id.AppendText(append(body, '"')), '"')
	}
	return append(append(body, "],"...), rest[len("{"):]...)
}

// sendResolve asks with "partial_budget" if the caller wants it. A node up to 0.2.0
// answers 400 to that member, and is asked again without it.
func (c *Client) sendResolve(ctx context.Context, to *endpoint, call *call) (answer *reply, err error) {
	if !call.resolve.PartialBudget {
		return c.sendPartial(ctx, to, call)
	}
	known := isRecent(to.noBudgetSince.Load())
	if !known {
		if answer, err = c.exchange(ctx, to, call); !isBadRequest(err) {
			return answer, err
		}
	}
	older, request := *call, *call.resolve
	older.resolve, request.PartialBudget = &request, false
	older.body = request.encode()
	if answer, err = c.sendPartial(ctx, to, &older); err == nil && !known { // the older form succeeded, so the node does not know "partial_budget"
		to.noBudgetSince.Store(new(time.Now()))
	}
	return answer, err
}

func isRecent(refused *time.Time) bool {
	return refused != nil && time.Since(*refused) < unsupportedFor
}

// sendPartial asks with "partial". A node of the first release answers 400 to
// that member, and is asked again without it.
func (c *Client) sendPartial(ctx context.Context, to *endpoint, call *call) (*reply, error) {
	if isRecent(to.noPartialSince.Load()) {
		return c.sendStrict(ctx, to, *call)
	}
	answer, err := c.exchange(ctx, to, call)
	if !isBadRequest(err) {
		return answer, err
	}
	if answer, err = c.sendStrict(ctx, to, *call); err == nil { // the older form succeeded, so the node does not know "partial"
		to.noPartialSince.Store(new(time.Now()))
	}
	return answer, err
}

// sendStrict asks without "partial". It leaves out the invalid ids, because one
// of them would fail the whole request.
func (c *Client) sendStrict(ctx context.Context, to *endpoint, call call) (answer *reply, err error) {
	request := *call.resolve
	request.ids, request.Partial = nil, false
	var invalid []InvalidID
	for i, id := range call.resolve.ids {
		if _, err := cloakroom.ParsePseudonym(id.AppendText(nil)); err != nil {
			invalid = append(invalid, InvalidID{i, err.Error()})
		} else {
			request.ids = append(request.ids, id)
		}
	}
	if len(request.ids) == 0 {
		return &reply{body: []byte("{}"), leftOut: invalid}, nil
	}
	call.body = request.encode()
	if answer, err = c.exchange(ctx, to, &call); err == nil {
		answer.leftOut = invalid
	}
	return answer, err
}

func isBadRequest(err error) bool {
	p, ok := errors.AsType[*Problem](err)
	return ok && p.Status == http.StatusBadRequest
}

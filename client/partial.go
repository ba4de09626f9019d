package client

import (
	"context"
	"errors"
	"net/http"
	"time"

	"cloakroom"
)

// unsupportedFor is how long the client remembers that a node refused a member of the request.
// The node may have been upgraded by then.
const unsupportedFor = time.Minute

// resolveRequest is the body of a resolve.
type resolveRequest struct {
	IDs     []string `json:"ids"`
	Fields  []string `json:"fields"`
	Form    string   `json:"form,omitempty"`
	Purpose string   `json:"purpose,omitempty"`
	Partial bool     `json:"partial,omitempty"`

	PartialBudget bool `json:"partial_budget,omitempty"`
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
	if older.body, err = encode(request); err != nil {
		return nil, err
	}
	if answer, err = c.sendPartial(ctx, to, &older); err == nil && !known { // so the member was the cause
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
	if answer, err = c.sendStrict(ctx, to, *call); err == nil { // so the member was the cause
		to.noPartialSince.Store(new(time.Now()))
	}
	return answer, err
}

// sendStrict asks without "partial". It leaves out the invalid ids, because one
// of them would fail the whole request.
func (c *Client) sendStrict(ctx context.Context, to *endpoint, call call) (answer *reply, err error) {
	request := *call.resolve
	request.IDs, request.Partial = make([]string, 0, len(request.IDs)), false
	var invalid []InvalidID
	for i, id := range call.resolve.IDs {
		if _, err := cloakroom.ParsePseudonym([]byte(id)); err != nil {
			invalid = append(invalid, InvalidID{i, err.Error()})
		} else {
			request.IDs = append(request.IDs, id)
		}
	}
	if len(request.IDs) == 0 {
		return &reply{body: []byte("{}"), leftOut: invalid}, nil
	}
	if call.body, err = encode(request); err != nil {
		return nil, err
	}
	if answer, err = c.exchange(ctx, to, &call); err == nil {
		answer.leftOut = invalid
	}
	return answer, err
}

func isBadRequest(err error) bool {
	p, ok := errors.AsType[*Problem](err)
	return ok && p.Status == http.StatusBadRequest
}

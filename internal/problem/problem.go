// Package problem is the one table of errors. For each error it gives the HTTP
// status, the problem type (RFC 9457) and the outcome in the audit log.
package problem

import (
	"context"
	"errors"
	"time"

	"cloakroom"
)

// httpError is an error of the HTTP exchange itself. It has no sentinel in the
// root package.
type httpError string

func (e httpError) Error() string { return string(e) }

// The errors that the HTTP servers detect themselves.
const (
	ErrNoRoute  = httpError("no such resource")
	ErrMethod   = httpError("method not allowed")
	ErrSlowBody = httpError("the body did not come in time")
	ErrGone     = httpError("the client went away")
	ErrInternal = httpError("internal error")
)

// Port is a set of HTTP listeners. Each listener has its own published list of problem types.
type Port uint8

// The ports of a node. Data is the API port.
const (
	Data Port = 1 << iota
	Operator
	Both = Data | Operator
)

// Kind is one row of the table.
type Kind struct {
	Err    error // the error's text is the title of the problem
	Status int
	Name   string // the problem's type is "/problems/" + Name

	outcome string
	ports   Port // any other port answers with an internal error
}

// failed is the audit outcome of an error that has no outcome of its own.
const failed = "failed"

// table is searched in order, and the first match counts. ErrOutcomeUnknown comes first,
// because any other answer would promise that nothing was done.
var table = [...]Kind{
	{cloakroom.ErrOutcomeUnknown, 504, "outcome-unknown", "unknown", Both},
	{cloakroom.ErrMalformedID, 400, "malformed-id", "malformed", Data},
	{cloakroom.ErrMalformed, 400, "malformed", "malformed", Both},
	{ErrGone, 400, "incomplete-body", failed, Data},
	{cloakroom.ErrUnauthenticated, 401, "unauthenticated", "unauthenticated", Both},
	{cloakroom.ErrDenied, 403, "denied", "denied", Both},
	{cloakroom.ErrPurpose, 403, "purpose", "purpose", Data},
	{cloakroom.ErrNotFound, 404, "not-found", "not-found", Data},
	{ErrNoRoute, 404, "no-route", failed, Both},
	{cloakroom.ErrNoNode, 404, "no-node", failed, Operator},
	{cloakroom.ErrNoPrincipal, 404, "no-principal", failed, Operator},
	{ErrMethod, 405, "method-not-allowed", failed, Both},
	{ErrSlowBody, 408, "slow-body", failed, Data},
	{cloakroom.ErrErased, 409, "erased", "erased", Data},
	{cloakroom.ErrHeld, 409, "held", "held", Data},
	{cloakroom.ErrBlocked, 409, "blocked", "blocked", Data},
	{cloakroom.ErrValueTaken, 409, "value-taken", "value-taken", Data},
	{cloakroom.ErrConflict, 409, "conflict", "conflict", Both},
	{cloakroom.ErrApproval, 409, "approval-needed", "approval-needed", Both},
	{cloakroom.ErrState, 409, "state", failed, Operator},
	{cloakroom.ErrVersion, 412, "version", "version", Data},
	{cloakroom.ErrTooLarge, 413, "too-large", "too-large", Both},
	{cloakroom.ErrMediaType, 415, "media-type", "media-type", Both},
	{cloakroom.ErrFingerprint, 422, "fingerprint", failed, Operator},
	{cloakroom.ErrShare, 422, "share", failed, Operator},
	{cloakroom.ErrJoinToken, 422, "join-token", failed, Operator},
	{cloakroom.ErrSchema, 422, "schema", "schema", Both},
	{cloakroom.ErrNotRandomID, 422, "not-random-id", "malformed", Data},
	{cloakroom.ErrIdempotency, 422, "idempotency", "idempotency", Data},
	{cloakroom.ErrRate, 429, "rate", "rate", Both},
	{cloakroom.ErrBudgetExceeded, 429, "budget", "budget", Data},
	{cloakroom.ErrBudgetUnavailable, 503, "budget-unavailable", "budget-unavailable", Data},
	{cloakroom.ErrSealed, 503, "sealed", "sealed", Both},
	{cloakroom.ErrStarting, 503, "starting", "starting", Both},
	{cloakroom.ErrOverloaded, 503, "overloaded", "overloaded", Both},
	{cloakroom.ErrMemoryFull, 503, "memory-full", "memory-full", Data},
	{cloakroom.ErrUnavailable, 503, "unavailable", "unavailable", Both},
	{cloakroom.ErrDirectoryStale, 503, "directory-stale", "directory-stale", Both},
	{cloakroom.ErrAuditUnavailable, 503, "audit-unavailable", failed, Both},
	{cloakroom.ErrStaleSchema, 503, "schema-stale", "schema-stale", Data},
	// The context ended during the request, so the outcome is unknown.
	{context.DeadlineExceeded, 504, "outcome-unknown", failed, Both},
	{context.Canceled, 504, "outcome-unknown", failed, Both},
	// ErrNoKey concerns a node's own files. No caller can act on it.
	{cloakroom.ErrNoKey, 500, "internal", failed, 0},
}

// Of returns how the port answers err. An error without a row for the port is
// an internal error.
func (p Port) Of(err error) Kind {
	for _, k := range &table {
		if k.ports&p == 0 || !errors.Is(err, k.Err) {
			continue
		}
		if k.Name == "outcome-unknown" {
			k.Err = cloakroom.ErrOutcomeUnknown // a context's error would give this problem type a second title
		}
		return k
	}
	return Kind{Err: ErrInternal, Status: 500, Name: "internal"}
}

// Kinds lists the rows of the port.
func (p Port) Kinds() (kinds []Kind) {
	for _, k := range &table {
		if k.ports&p != 0 {
			kinds = append(kinds, k)
		}
	}
	return kinds
}

// Outcome returns the audit outcome of a request on the API port that ended
// with err, or "ok" for nil. The operator port records [Kind.Name] instead.
func Outcome(err error) string {
	if err == nil {
		return "ok"
	}
	for _, k := range &table {
		if k.outcome != failed && errors.Is(err, k.Err) {
			return k.outcome
		}
	}
	return failed
}

// Sentinel returns the error of the root package that a problem's name stands
// for, or nil if there is none.
func Sentinel(name string) error {
	for _, k := range &table {
		if _, local := k.Err.(httpError); k.Name == name && k.ports != 0 && !local {
			return k.Err
		}
	}
	return nil
}

// Temporary reports whether err says that nothing was done and that a later
// attempt may succeed.
func Temporary(err error) bool {
	if errors.Is(err, cloakroom.ErrOutcomeUnknown) {
		return false
	}
	for _, k := range &table {
		if (k.Status == 429 || k.Status == 503) && errors.Is(err, k.Err) {
			return true
		}
	}
	return false
}

// Malformed returns [cloakroom.ErrMalformed] with a detail for the caller. The detail must not repeat any text
// of the request.
func Malformed(detail string) error { return cloakroom.Because(cloakroom.ErrMalformed, detail) }

// Detail returns the explanation that err has for the caller, or "". An internal error never has one.
func (k Kind) Detail(err error) string {
	var why interface{ Detail() string }
	if k.Status == 500 || !errors.As(err, &why) {
		return ""
	}
	return why.Detail()
}

// RetryAfter returns the wait that err asks for, rounded up to seconds, or 0.
func RetryAfter(err error) int {
	var wait interface{ RetryAfter() time.Duration }
	if !errors.As(err, &wait) {
		return 0
	}
	return int((wait.RetryAfter() + time.Second - 1) / time.Second)
}

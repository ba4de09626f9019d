package cloakroom

import (
	"errors"
	"strconv"
)

// The sentinel errors of the project, one meaning each. internal/problem maps
// them to an HTTP status, a problem type and an audit outcome. Callers see any
// other error as an internal error. No error ever holds a value, a key or a token.
var (
	// The request is malformed (400).
	ErrMalformed   = errors.New("malformed request")
	ErrMalformedID = errors.New("malformed pseudonym: want 36 characters, hex digits in groups of 8-4-4-4-12")
	// The caller is unknown (401) or may not do this (403).
	ErrUnauthenticated = errors.New("unknown, expired or revoked token")
	ErrDenied          = errors.New("not covered by the caller's grant")
	ErrPurpose         = errors.New("purpose not covered by the caller's grant")
	// The subject is not there (404), or its state forbids the write (409, 412).
	ErrNotFound = errors.New("no such subject")
	ErrErased   = errors.New("the subject was erased")
	ErrHeld     = errors.New("the subject is under a legal hold")
	ErrBlocked  = errors.New("the source is blocked")
	ErrConflict = errors.New("another write holds this place")
	ErrVersion  = errors.New("the version does not match")
	// Another subject has this value in a unique field (409).
	ErrValueTaken = errors.New("another subject has this value")
	// The node or principal does not exist (404), or its state forbids this (409).
	ErrNoNode      = errors.New("no such node")
	ErrNoPrincipal = errors.New("no such principal or request")
	ErrState       = errors.New("not possible in this state")
	// Nothing was done: the action waits for a second person's approval (409).
	ErrApproval = errors.New("a second person must approve this")
	// A fingerprint, a share or a join token is not the right one (422).
	ErrFingerprint = errors.New("the fingerprint is another one")
	ErrShare       = errors.New("the share cannot be used")
	ErrJoinToken   = errors.New("the join token cannot be used")
	// The request is too large (413) or of the wrong media type (415).
	ErrTooLarge  = errors.New("request too large")
	ErrMediaType = errors.New("content type must be application/json")
	// The request does not fit the schema or the rules for ids and keys (422).
	ErrSchema      = errors.New("does not fit the schema")
	ErrNotRandomID = errors.New("pseudonyms are version-4 UUIDs")
	ErrIdempotency = errors.New("the idempotency key was used with another body")
	// Too many requests (429).
	ErrRate = errors.New("too many requests")
	// The caller has read as many people as its budget allows (429), or the node cannot
	// find out whether it has (503).
	ErrBudgetExceeded    = errors.New("over the caller's budget")
	ErrBudgetUnavailable = errors.New("the budget cannot be checked")
	// The node cannot serve the request now, and did nothing (503).
	ErrSealed           = errors.New("the node is sealed")
	ErrStarting         = errors.New("the node is starting")
	ErrOverloaded       = errors.New("overloaded")
	ErrMemoryFull       = errors.New("record memory is full")
	ErrUnavailable      = errors.New("the shard cannot answer")
	ErrDirectoryStale   = errors.New("the directory view is too old")
	ErrAuditUnavailable = errors.New("the audit log cannot be written")
	// The write may or may not have been applied (504).
	ErrOutcomeUnknown = errors.New("outcome unknown: retry with the same idempotency key")
	// The proposer's schema is behind the shard's; it refreshes and retries.
	ErrStaleSchema = errors.New("schema epoch is behind")
	// A file was encrypted under a key that this node does not have. The file is not
	// damaged: a newer keyring can decrypt it.
	ErrNoKey = errors.New("a key is missing")
)

// Refusal is an error with a detail for the caller. The detail says what is
// wrong in this case. It never holds a value, a key or a token.
type Refusal struct {
	Err  error
	Text string
}

// Because returns err with a detail for the caller.
func Because(err error, detail string) error { return &Refusal{err, detail} }

// Error returns the sentinel and the detail.
func (r *Refusal) Error() string { return r.Err.Error() + ": " + r.Text }

// Unwrap returns the sentinel.
func (r *Refusal) Unwrap() error { return r.Err }

// Detail returns the detail alone.
func (r *Refusal) Detail() string { return r.Text }

// Fault is one reason why a request does not fit the schema. It never holds a
// value. The field is a name from the schema, or an undeclared one from the request
// that looks like a field's name. The reason repeats nothing from the request.
type Fault struct {
	Item   int    // position in a batch, from 0; -1 when the request has no items
	Field  string // name of the field; empty if the fault concerns none
	Reason string // such as "not an E.164 number"
}

// Faults are all reasons why a request does not fit the schema. As an error
// they unwrap to [ErrSchema]; nothing was written.
type Faults []Fault

// Error returns the number of faults and describes the first one.
func (f Faults) Error() string {
	if len(f) == 0 {
		return ErrSchema.Error()
	}
	text := ErrSchema.Error() + ": " + strconv.Itoa(len(f)) + " faults, first: "
	if f[0].Item >= 0 {
		text += "item " + strconv.Itoa(f[0].Item) + ": "
	}
	if f[0].Field != "" {
		text += f[0].Field + ": "
	}
	return text + f[0].Reason
}

// Unwrap returns [ErrSchema].
func (f Faults) Unwrap() error { return ErrSchema }

// Package api is a node's HTTP/1.1 API server, with or without TLS. It owns connections, limits and the JSON on
// the wire. It decodes each request in place in a guarded buffer, calls the [Service], and writes the reply
// from a guarded buffer straight to the socket.
//
// Create a [Server] with [New] and run [Server.Serve]. To stop it without losing requests, call
// [Server.DisableKeepAlives] and later [Server.Close]. [Server.Abort] stops it abruptly. A Service receives a [Request]
// with each call, and writes values into a [SubjectReply] or a [ResolveReply].
//
// The package never sees a key or an encrypted record, never decides what a caller may do, and never turns a
// value into a Go string. Its connection wrappers wipe the buffers of net/http and crypto/tls (DESIGN.md).
//
// A Server is safe for concurrent use. Requests and replies belong to the goroutine that serves them.
package api

import (
	"context"
	"net/http"
	"time"

	"cloakroom"
)

// Caller is an authenticated principal.
type Caller interface {
	Name() string
}

// Service handles the requests that the server has decoded. Every []byte in a request points into guarded memory
// or a header, and is valid only during the call. To keep one, the service must copy it into guarded memory. The
// ctx of Get and Resolve may be reused for another request, unless its Done method was called.
//
// Errors are the sentinels of package cloakroom, which may be wrapped. An error with a method RetryAfter()
// time.Duration sets the Retry-After header. Any other error is logged, and the caller sees "internal error".
type Service interface {
	// Authenticate finds the caller by its bearer token, or returns
	// [cloakroom.ErrUnauthenticated]. It must not keep or change token. from is the [bearer.Sender].
	Authenticate(token []byte, from string) (Caller, error)

	// Deposit stores a new subject under an id the service draws.
	Deposit(ctx context.Context, req *Request, d *Deposit) (Deposited, error)
	// DepositBatch stores each item atomically and fills results, which has the length of items. An error means
	// that nothing was written; Faults then lists all faulty items. Otherwise each item's error is in its result.
	DepositBatch(ctx context.Context, req *Request, items []Deposit, results []Deposited) error
	// Put creates or replaces the subject with this id.
	Put(ctx context.Context, req *Request, id cloakroom.Pseudonym, d *Deposit) (Deposited, error)
	// Upsert creates, or finds and replaces, the subject of a source. It returns the pseudonym in the
	// deposit's domain.
	Upsert(ctx context.Context, req *Request, source *Source, d *Deposit) (Deposited, error)
	// FindOrCreate is like Upsert, but replaces no value.
	FindOrCreate(ctx context.Context, req *Request, source *Source, d *Deposit) (Deposited, error)
	// LookUp returns the pseudonym of a source in a domain, and changes nothing.
	LookUp(ctx context.Context, req *Request, source *Source, domain []byte) (Deposited, error)
	// Tie makes a source lead to an existing subject.
	Tie(ctx context.Context, req *Request, id cloakroom.Pseudonym, source *Source) (Deposited, error)
	// Patch changes the named fields; kind Null erases one. d has no domain.
	Patch(ctx context.Context, req *Request, id cloakroom.Pseudonym, d *Deposit) (Deposited, error)
	// Claim ends the provisional state of the subjects with these distinct ids.
	Claim(ctx context.Context, req *Request, ids []cloakroom.Pseudonym) (Claimed, error)
	// Get writes one subject into reply. An empty Query.Fields asks for every
	// field the caller may have.
	Get(ctx context.Context, req *Request, id cloakroom.Pseudonym, q *Query, reply *SubjectReply) error
	// Resolve writes the subjects of q.IDs (which are distinct) into reply.
	// When none could be answered it returns [cloakroom.ErrUnavailable].
	Resolve(ctx context.Context, req *Request, q *Query, reply *ResolveReply) error
	// Search finds people by a value. If s.Fields names any, it writes their values into subjects.
	Search(ctx context.Context, req *Request, s *Search, subjects *ResolveReply) (Found, error)
	// Arrange filters and sorts the given people by a field.
	Arrange(ctx context.Context, req *Request, a *Arrange) (Arranged, error)
	// Erase removes the subject permanently and returns the receipt, as JSON.
	Erase(ctx context.Context, req *Request, id cloakroom.Pseudonym) (receipt []byte, err error)
	// FilesReceipt returns the statement that no file holds an erased subject any more, as
	// JSON, or else how many nodes have yet to report that.
	FilesReceipt(ctx context.Context, req *Request, id cloakroom.Pseudonym) (receipt []byte, missing int, err error)

	Rights

	// Events opens a stream of the changes after cursor, or from now on if cursor is empty. ctx covers only
	// the opening.
	Events(ctx context.Context, req *Request, cursor []byte) (EventStream, error)

	// Schema and SetSchema return the schema as JSON; body is raw JSON whose
	// syntax has been checked (strict, no duplicates).
	Schema(ctx context.Context, req *Request) ([]byte, error)
	SetSchema(ctx context.Context, req *Request, body []byte) ([]byte, error)
	// PreviewSchema returns, as JSON, how many stored values the schema in body would expire early.
	PreviewSchema(ctx context.Context, req *Request, body []byte) ([]byte, error)

	// LookUpToken returns, as JSON, the caller's principal and what its token may do.
	LookUpToken(ctx context.Context, req *Request) ([]byte, error)

	// BackupState returns, as JSON, how far the backups of a memory-only cluster reach. With request, it asks for a new one.
	BackupState(ctx context.Context, req *Request, request bool) ([]byte, error)

	// Refused audits a request that the server refused before it called the service. req.Caller is nil if the
	// caller is unknown. call is this package's name for the call. If Refused returns an error, the server
	// sends that instead of why.
	Refused(ctx context.Context, req *Request, call string, why error) error

	// PublicKeys returns the public signing keys, present and past, as JSON. A node
	// without its keys returns an error.
	PublicKeys() ([]byte, error)
	// Status returns the operator's view of the node, as JSON.
	Status(ctx context.Context, req *Request) ([]byte, error)
	// Ready reports whether this node can answer; body is JSON for
	// /readyz?verbose and may be nil. err is ErrSealed, ErrStarting, ...
	Ready(verbose bool) (body []byte, err error)
	// Metrics returns a handler for the node's metrics, or [cloakroom.ErrDenied] if req.Caller may not see them.
	Metrics(ctx context.Context, req *Request) (http.Handler, error)
}

// RequestID identifies one request in problems, logs and the audit trail. The server draws it at random, so a
// caller cannot choose it.
type RequestID [16]byte

// Client is the other end of a request's connection. A request's context does not end when the client hangs up,
// because watching for that costs every request a system call. Work that takes long asks instead.
type Client interface {
	// Gone reports whether the client has closed its side of the connection.
	Gone() bool
}

// Request holds the caller, the headers and the raw body of a call.
type Request struct {
	Caller Caller
	ID     RequestID
	// Trace is the trace id of a well-formed traceparent header.
	Trace    [16]byte
	HasTrace bool
	// Remote is the other end of the connection, as host:port.
	Remote string
	// Purpose is the Cloakroom-Purpose header or the member of the body.
	Purpose []byte
	// Actor is the Cloakroom-Actor header: on whose behalf the caller says that it calls.
	Actor []byte
	// BudgetKey, unless it is nil, names the actor's budgets in place of Actor. No log gets it.
	BudgetKey []byte
	// Level is the Cloakroom-Consistency header, or the default of the call.
	Level cloakroom.Consistency
	// Index is the Cloakroom-Index header: opaque, at most MaxIndexBytes,
	// visible ASCII; empty when absent.
	Index []byte
	// IdempotencyKey is empty when the header is absent.
	IdempotencyKey []byte
	// Drawn is the unchecked header Cloakroom-Drawn of a write.
	Drawn string
	// IfMatch is the version of the If-Match header.
	IfMatch    cloakroom.Version
	HasIfMatch bool
	// IfAbsent is "If-None-Match: *" on a Put or an Upsert, or "if_absent" in a batch. If the subject exists, the
	// service writes nothing and returns [cloakroom.ErrVersion].
	IfAbsent bool
	// KeepOmitted is "keep_omitted" in a batch. A stored subject keeps the fields that its item omits.
	KeepOmitted bool
	// BlockSource makes Erase and ScheduleErasure also block the sources of the subject.
	BlockSource bool
	// Body is the body as received; decoded values never overwrite it.
	Body []byte
	// Client is the connection of the request. It may be nil.
	Client Client
	// Admission is for reads whose answers can be large. It may be nil.
	Admission Admission
	// Core may be nil.
	Core Core
	// Recorded is set by the service if it audits the request itself. Refused is then not called.
	Recorded bool
	// ReplyIndex is the Cloakroom-Index header of the reply. The service appends visible ASCII to
	// ReplyIndex[:0].
	ReplyIndex []byte
	// Withheld is set by Get, Resolve and Search. Bit i says that the grant or the purpose withholds the i-th requested field.
	Withheld uint64
	// Narrowed is set by the same calls. It says that values are masked, or that a field is withheld, named or not.
	Narrowed bool

	// Canonical makes Duplicates compare values as if every unique field had "compare: canonical" in the schema.
	Canonical bool
	// ReplaceSource makes a tie replace the person's source of that issuer.
	ReplaceSource bool
	// TakeFrom, with ReplaceSource, names another person who has the new source now. The tie may take it from them.
	TakeFrom cloakroom.Pseudonym
	// Fill makes FindOrCreate add the fields that a person lacks, even if they already have a pseudonym in the domain.
	Fill bool
}

// ValueKind is the JSON kind of a field's value.
type ValueKind uint8

const (
	// String is a JSON string; Value holds its unescaped UTF-8 bytes.
	String ValueKind = iota + 1
	// JSON is an object, array, number or boolean; Value holds the raw JSON,
	// whose syntax has been checked (no duplicate names, bounded depth).
	JSON
	// Null is JSON null; Value is nil.
	Null
)

// FieldValue is one member of "fields". The name is the caller's text and not
// known to be declared.
type FieldValue struct {
	Name  []byte
	Kind  ValueKind
	Value []byte
	Raw   []byte // for a String, its text in the body, with quotes and escapes
}

// Deposit is the content of a write for one subject. Names within Fields are distinct.
type Deposit struct {
	ID     cloakroom.Pseudonym // pseudonym of a batch item, if HasID
	HasID  bool
	Domain []byte        // empty: the default domain
	TTL    time.Duration // lifetime of every field, if HasTTL; may be over already, or above MaxTTL
	HasTTL bool
	TTLs   []FieldTTL // lifetimes of single fields, in the same range; none with HasTTL
	Fields []FieldValue

	// Provisional is how long the subject waits for its claim, or 0 for an ordinary subject.
	Provisional time.Duration

	// NoTakeover makes a unique value count as taken even if its holder is provisional.
	NoTakeover bool
	// From is a provisional subject that has the values of a patch, and loses them after the write. It may be zero.
	From cloakroom.Pseudonym

	Nulls []FieldValue // the fields that were null, and have been left out of Fields; never in a patch
}

// FieldTTL says how long one field is kept. The name is the caller's text.
type FieldTTL struct {
	Name []byte
	TTL  time.Duration
}

// TTLOf returns the time to live that the caller gave for a field, and whether it gave one.
func (d *Deposit) TTLOf(field string) (time.Duration, bool) {
	for i := range d.TTLs {
		if string(d.TTLs[i].Name) == field {
			return d.TTLs[i].TTL, true
		}
	}
	return d.TTL, d.HasTTL
}

// Source is a login identity: an identity provider and its name for the person. Both are personal data and are
// in guarded memory.
type Source struct {
	Issuer  []byte // 1 to MaxIssuerBytes
	Subject []byte // 1 to MaxSourceBytes
}

// Deposited is the outcome of a deposit.
type Deposited struct {
	ID      cloakroom.Pseudonym
	Version cloakroom.Version
	Created bool  // false: replaced, merged or replayed
	Err     error // why this item of a batch failed, or nil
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

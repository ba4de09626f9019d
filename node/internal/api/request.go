package api

import (
	"net"

	"cloakroom"
	"cloakroom/node/audit"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/gate"
)

// RequestID identifies one request in problems, logs and the audit trail. The server draws it at random, so a
// caller cannot choose it.
type RequestID [16]byte

// Client is the other end of a request's connection. A request's context does not end when the client hangs up,
// because watching for that costs every request a system call. Work that takes long asks instead.
type Client interface {
	// Gone reports whether the client has closed its side of the connection.
	Gone() bool
}

// Request holds what every call has: the caller, the common headers and the raw body.
type Request struct {
	Caller *access.Caller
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
	// Body is the body as received; decoded values never overwrite it.
	Body []byte
	// Client is the connection of the request. It may be nil.
	Client Client
	// Admission is for reads whose answers can be large. It may be nil.
	Admission Admission
	// Core is the request's turn for the processor. It may be nil.
	Core gate.Core

	recorded bool // the service audits the request itself, so [Callers.Refused] is not called
}

// NewEntry starts the audit entry of the request, which the service must then write before it answers. The entry
// leaves out purpose and fields until they are known to be names from the schema, because a caller may have sent a
// personal value in their place.
func (r *Request) NewEntry(action string) gate.Entry {
	r.recorded = true
	entry := gate.Entry{
		Entry:     audit.Entry{RequestID: r.ID, Trace: r.Trace, Action: action},
		ActorText: r.Actor,
		BudgetKey: r.BudgetKey,
		Core:      r.Core,
	}
	if r.Caller != nil {
		entry.Principal = r.Caller.Principal
		if r.Caller.Browser != nil {
			entry.Target = access.TargetBrowser
		}
	}
	if r.Remote != "" { // not from a header, which the caller chooses
		entry.Address, _, _ = net.SplitHostPort(r.Remote)
	}
	return entry
}

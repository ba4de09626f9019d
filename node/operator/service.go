// Package operator is the side door of a node: /v1/sys, health and metrics, as
// ordinary HTTP and JSON on a listener of its own. It authenticates, asks
// whether the caller may, has every change recorded before and after it, and
// turns errors into problem documents (RFC 9457).
//
// It never sees a value, and pseudonyms only in calls of the auditor.
// The one secret that comes in is a share
// of the recovery key: it is read into the buffer that [Config] lends, and what
// net/http and crypto/tls hold of it is wiped before it is used.
//
// A [Server] is safe for concurrent use.
package operator

import (
	"context"
	"net/http"
	"time"

	"cloakroom"
	"cloakroom/internal/actions"
	"cloakroom/node/internal/gate"
)

// Action is what a caller must be allowed to do, as grants name it.
type Action = actions.Action

// The actions that calls of this port ask for.
const (
	Operate     = actions.Operate
	Custody     = actions.Custody
	Access      = actions.Access
	Audit       = actions.Audit
	Status      = actions.Status
	Metrics     = actions.Metrics
	SchemaRead  = actions.SchemaRead
	SchemaWrite = actions.SchemaWrite
)

// Call is one request as it is decided on and recorded. Names are those of the
// cluster's own things. The log holds Subjects in encrypted form.
type Call struct {
	ID     [16]byte // random, of this request
	Caller string   // name of the principal; "" for a call without a token
	Name   string   // "drain-node"
	Any    []Action // the caller needs one of them; none: no token is asked for
	Target string   // node or principal it is about, as far as the name is well formed

	Address  string                // the caller's IP address; "" on a unix socket
	Value    string                // the new value of a setting or a budget, once it is known to be valid
	Subjects []cloakroom.Pseudonym // the people whom an auditor's call is about

	Entry gate.Entry // only the Gate uses it
}

// Gate knows the callers and keeps the record.
type Gate interface {
	// Authenticate returns the name of the principal whose token this is, or
	// [cloakroom.ErrUnauthenticated]. It must not keep token.
	Authenticate(token []byte) (principal string, err error)
	// Allow returns [cloakroom.ErrDenied] if the caller's grant has none of the
	// actions.
	Allow(call *Call) error
	// Record writes one entry of the audit log: outcome is "intent", "ok" or
	// the name of a problem.
	Record(ctx context.Context, call *Call, outcome string) error
}

// Health is what can be asked without changing anything.
type Health interface {
	// Public is what anybody may know who can reach the listener.
	Public() Public
	// Authority returns the root certificate of the cluster, PEM.
	Authority() ([]byte, error)
	// FullStatus returns the status of the node, as JSON.
	FullStatus(ctx context.Context) ([]byte, error)
	// Ready says whether this node can answer; body is JSON for ?verbose.
	Ready(verbose bool) (body []byte, err error)
	// MetricsPage serves the metrics.
	MetricsPage() (http.Handler, error)
}

// Keys is about the keys of a sealed node.
type Keys interface {
	// Unseal takes one share. share lies in lent memory and dies with the call.
	Unseal(ctx context.Context, share []byte) (UnsealStatus, error)
}

// Members is about the nodes of the cluster. caller is the name of a principal.
type Members interface {
	Nodes(ctx context.Context) ([]Node, error)
	Drain(ctx context.Context, caller, name string, leadersOnly, cancel bool) error
	Remove(ctx context.Context, caller, name string, dead bool) error
	SafeToStop(ctx context.Context, name string) (safe bool, reasons []string, err error)
}

// Entry is about who comes in. caller is the name of a principal.
type Entry interface {
	Admit(ctx context.Context, caller, name, fingerprint string) error
	CreateJoinTokens(ctx context.Context, caller string, ttl time.Duration, count int) (tokens []string, err error)
}

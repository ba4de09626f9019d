// Package operator is a node's HTTP server for operators: /v1/sys, health and metrics, as ordinary JSON on
// its own listener. It authenticates and authorizes each caller, writes an audit entry before and after every
// change, and turns errors into problem documents (RFC 9457).
//
// The work is done behind the interfaces in [Config], one for each topic. Pass them to [New], then call
// [Server.Start], and [Server.Close] at the end. A [Server] is safe for concurrent use.
//
// The server never sees a value, and sees pseudonyms only in an auditor's calls. The only secret in a request
// body is a share of the recovery key. The server reads it into a buffer from Config.Allocate, and wipes the
// copies in net/http and crypto/tls before it uses the share.
package operator

import (
	"context"
	"net/http"
	"time"

	"cloakroom"
	"cloakroom/internal/actions"
	"cloakroom/node/internal/gate"
)

// Action is a right that a grant can give.
type Action = actions.Action

// The actions that the routes require.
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

// Call describes one request for authorization and for the audit log. Its names identify parts of the
// cluster, never subjects. The log holds Subjects in encrypted form.
type Call struct {
	ID     [16]byte // random, of this request
	Caller string   // name of the principal; "" for a call without a token
	Name   string   // "drain-node"
	Any    []Action // the caller needs one of them; empty: no action is needed
	Target string   // the node or principal concerned, if its name is well-formed

	Address  string                // the caller's IP address; "" on a unix socket
	Value    string                // the new value of a setting or a budget, once it is known to be valid
	Subjects []cloakroom.Pseudonym // the people whom an auditor's call is about

	Entry gate.Entry // only the Gate uses it
}

// Gate authenticates and authorizes callers, and writes the audit log.
type Gate interface {
	// Authenticate returns the name of the principal that owns the bearer token, or
	// [cloakroom.ErrUnauthenticated]. It must not retain token.
	Authenticate(token []byte) (principal string, err error)
	// Allow returns [cloakroom.ErrDenied] if the caller's grant has none of the
	// actions.
	Allow(call *Call) error
	// Record writes one entry of the audit log: outcome is "intent", "ok" or
	// the name of a problem.
	Record(ctx context.Context, call *Call, outcome string) error
}

// Health reports the state of the node.
type Health interface {
	// Public returns the status that any caller may see.
	Public() Public
	// Authority returns the root certificate of the cluster, PEM.
	Authority() ([]byte, error)
	// FullStatus returns the status of the node, as JSON.
	FullStatus(ctx context.Context) ([]byte, error)
	// Ready returns nil if this node can answer requests. body is the JSON for ?verbose.
	Ready(verbose bool) (body []byte, err error)
	// MetricsPage returns the handler of the metrics page.
	MetricsPage() (http.Handler, error)
}

// Keys unseals a node.
type Keys interface {
	// Unseal accepts one share. share is in guarded memory and is wiped after the call.
	Unseal(ctx context.Context, share []byte) (UnsealStatus, error)
}

// Members lists, drains and removes the nodes of the cluster. caller is the name of a principal.
type Members interface {
	Nodes(ctx context.Context) ([]Node, error)
	Drain(ctx context.Context, caller, name string, leadersOnly, cancel bool) error
	Remove(ctx context.Context, caller, name string, dead bool) error
	SafeToStop(ctx context.Context, name string) (safe bool, reasons []string, err error)
}

// Joins lets new nodes into the cluster. caller is the name of a principal.
type Joins interface {
	Admit(ctx context.Context, caller, name, fingerprint string) error
	CreateJoinTokens(ctx context.Context, caller string, ttl time.Duration, count int) (tokens []string, err error)
}

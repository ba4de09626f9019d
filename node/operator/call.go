// Package operator is a node's HTTP server for operators: /v1/sys, health and metrics, as ordinary JSON on
// its own listener. It authenticates and authorizes each caller, writes an audit entry before and after every
// change, and turns errors into problem documents (RFC 9457).
//
// Each feature registers its handlers in a [Mux] with [Handle]. Pass the Mux to [New], then call
// [Server.Start], and [Server.Close] at the end. A [Server] is safe for concurrent use.
//
// The server never sees a value, and sees pseudonyms only in an auditor's calls and a revert. The only secret in a request
// body is a share of the recovery key. The server reads it into a buffer from Config.Allocate, and wipes the
// copies in net/http and crypto/tls before it uses the share.
package operator

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"strings"

	"cloakroom"
	"cloakroom/internal/actions"
	"cloakroom/internal/problem"
	"cloakroom/node/internal/gate"
)

// Call describes one request for authorization and for the audit log. Its names identify parts of the
// cluster, never subjects. The log holds Subjects in encrypted form.
type Call struct {
	ID     [16]byte         // random, of this request
	Caller string           // name of the principal; "" for a call without a bearer token
	Name   string           // "drain-node"
	Any    []actions.Action // the caller needs one of them; empty: no action is needed
	Target string           // the node or principal concerned: the {name} in the path, or what the handler sets

	Address  string                // the caller's IP address; "" on a unix socket
	Value    string                // the new value of a setting or a budget, once it is known to be valid
	Subjects []cloakroom.Pseudonym // the people whom an auditor's call is about

	Level uint32 // the newest cluster level that the caller's program knows; 0 if it does not say

	RawQuery string     // of the URL; it is not audited
	Entry    gate.Entry // only the Authorizer uses it
}

// Query parses the call's query, and refuses any key that is not in keys.
func (c *Call) Query(keys ...string) (url.Values, error) {
	values, err := url.ParseQuery(c.RawQuery)
	for key := range values {
		if !slices.Contains(keys, key) {
			err = cloakroom.ErrMalformed
		}
	}
	if err != nil {
		return nil, problem.Malformed("the query takes only " + strings.Join(keys, " and "))
	}
	return values, nil
}

// NoteValue puts a new value into the audit entry, unless err says that the change was refused: an invalid
// value might be personal data.
func (c *Call) NoteValue(value string, err error) {
	if err == nil || errors.Is(err, cloakroom.ErrApproval) || errors.Is(err, cloakroom.ErrOutcomeUnknown) {
		c.Value = value
	}
}

// Authorizer authenticates and authorizes callers, and writes the audit log.
type Authorizer interface {
	// Authenticate returns the name of the principal that owns the bearer token, or
	// [cloakroom.ErrUnauthenticated]. It must not retain token. from is the [bearer.Sender].
	Authenticate(token []byte, from string) (principal string, err error)
	// Allow returns [cloakroom.ErrDenied] if the caller's grant has none of the
	// actions.
	Allow(call *Call) error
	// Record writes one entry of the audit log: outcome is "intent", "ok" or
	// the name of a problem.
	Record(ctx context.Context, call *Call, outcome string) error
}

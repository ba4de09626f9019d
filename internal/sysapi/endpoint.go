// Package sysapi declares the operator API, /v1/sys: each call as an [Endpoint], and its documents. The server
// (node/operator), the Go client and the command line all use them.
//
// Package client publishes most documents under aliases, so no field may be removed or renamed.
// docs/operator.yaml describes the wire format.
package sysapi

import (
	"context"
	"io"
	"net/url"
	"strings"

	"cloakroom/internal/actions"
)

// Route describes one call of the operator port, without the types of its documents.
type Route struct {
	Method string
	Path   string // {name} matches a well-formed name, such as a node's or a principal's
	Name   string // the call's action in the audit log
	Doc    string // its line in docs/reference/operator-api.md
	Verb   string // begins the client's errors; the default is Name with spaces

	Needs    []actions.Action // the caller's grant must have one of them; none: the call takes no bearer token
	AnyToken bool             // takes the token of every principal, whatever its actions
	Audited  bool             // the audit log gets an entry before and after the call, as for every change
	Query    bool             // takes a query string
	Repeat   bool             // is safe to repeat after an unknown outcome, as every GET is
}

// Endpoint declares a call once. The server registers a handler for it with operator.Handle, the client
// invokes it, and the reference lists it. Req and Resp are JSON documents, or [None], [Share], [Upload] or [Archive].
type Endpoint[Req, Resp any] Route

// For returns the endpoint with name in its path.
func (e Endpoint[Req, Resp]) For(name string) Endpoint[Req, Resp] {
	e.Path = strings.Replace(e.Path, "{name}", url.PathEscape(name), 1)
	return e
}

// With returns the endpoint with a query after its path.
func (e Endpoint[Req, Resp]) With(query url.Values) Endpoint[Req, Resp] {
	e.Path += "?" + query.Encode()
	return e
}

type (
	// None is a request without a body, or the answer {}.
	None struct{}
	// Share is the request {"share":"…"}. At the server it is in guarded memory, and is wiped after the call.
	// Any other argument goes into the query.
	Share []byte
	// Upload is a request of any length, which is streamed. Its handler sets its own time limits.
	Upload struct{ io.Reader }
	// Archive is an answer that is streamed as a tar file. [BackupErrorTrailer] has the reason if it fails.
	Archive func(ctx context.Context, w io.Writer) error
)

func needs(any ...actions.Action) []actions.Action { return any }

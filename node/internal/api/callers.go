package api

import (
	"context"

	"cloakroom/node/internal/access"
	"cloakroom/node/internal/bearer"
)

// Callers identifies the callers of all routes, and audits those whom the server refuses. It must work before the
// node has its keys.
type Callers interface {
	// Authenticate finds the caller by its bearer token, or returns
	// [cloakroom.ErrUnauthenticated]. It must not keep or change token. from is the [bearer.Sender].
	Authenticate(token []byte, from string) (*access.Caller, error)
	// OpenGrant is like Authenticate for a browser grant that comes from a page of that origin.
	// It fills in the holder as far as it gets, also with an error.
	OpenGrant(grant, origin []byte) (Holder, error)
	// Refused audits a request that the server refused before it called a service. req.Caller is nil if the
	// caller is unknown. call is this package's name for the call. If Refused returns an error, the server
	// sends that instead of why.
	Refused(ctx context.Context, req *Request, call string, why error) error
}

// authenticate sets x.req.Caller, with the caller's current rights. After a failure it keeps an earlier caller,
// so that the audit entry names it.
func (x *exchange) authenticate() error {
	if x.call.public {
		return nil
	}
	if x.server.browser != nil { // the connection stays unauthenticated, so it can be evicted
		grant, err := bearer.Token(x.r.Header)
		if err != nil {
			return err
		}
		return x.authenticateGrant(grant)
	}
	token, err := bearer.TokenOrJWT(x.r.Header)
	if err != nil {
		return err
	}
	caller, err := x.server.callers.Authenticate(token, bearer.Sender(x.r.RemoteAddr, x.conn.principal.Load() != 0))
	x.conn.authenticated.Store(err == nil)
	if err == nil {
		x.req.Caller = caller
		x.conn.usedBy(caller)
	}
	return err
}

// auditRefusal has a refusal audited, unless the route's service has done that. It returns why, or the
// error of the audit log.
func (x *exchange) auditRefusal(why error) error {
	if x.call == nil || x.call.public || x.req.recorded {
		return why
	}
	if err := x.server.callers.Refused(x.ctx, &x.req, x.call.name, why); err != nil {
		return err
	}
	return why
}

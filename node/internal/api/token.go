package api

import (
	"context"

	"cloakroom/internal/problem"
	"cloakroom/node/internal/bearer"
)

// LookUpTokenFunc returns, as JSON, the caller's principal and what its token may do.
type LookUpTokenFunc func(ctx context.Context, req *Request) ([]byte, error)

// CodeExchanger replaces a single-use code with the bearer token that has the given hash, and audits the
// attempt. It must not retain code.
type CodeExchanger func(ctx context.Context, id RequestID, code []byte, hash string) (principal string, err error)

// The exchange is public because a code is not a bearer token. It takes no body, so unauthenticated callers
// can hold neither guarded memory nor a request slot.
var tokenResource = resource{
	get:  &call{name: "token-lookup", people: neither, serve: handleLookUpToken},
	post: &call{name: "exchange-code", serve: handleExchangeCode, public: true},
}

// handleLookUpToken serves GET /v1/token.
func handleLookUpToken(x *exchange) error {
	content, err := x.server.routes.LookUpToken(x.ctx, &x.req)
	if err != nil {
		return err
	}
	return x.sendJSON(content)
}

// handleExchangeCode serves POST /v1/token.
func handleExchangeCode(x *exchange) error {
	if x.server.exchangeCode == nil {
		return problem.ErrNoRoute
	}
	code, err := bearer.Token(x.r.Header)
	if err != nil {
		return err
	}
	hash, there, err := single(x.r.Header, "Cloakroom-Token-Hash")
	if err != nil || !there {
		return problem.Malformed("header Cloakroom-Token-Hash is required once")
	}
	name, err := x.server.exchangeCode(x.ctx, x.req.ID, code, hash)
	if err != nil {
		return err
	}
	return x.sendJSON([]byte(`{"principal":"` + name + `"}`)) // a name needs no escapes
}

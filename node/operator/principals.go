package operator

import (
	"context"

	"cloakroom"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
)

// Rights creates, suspends and revokes principals. caller is the name of the requesting principal, whose
// rights the directory checks again when it applies the change.
type Rights interface {
	// Ask requests a principal. If no second person is needed, the principal exists immediately, and the
	// result has a new bearer token unless want has a token hash. The server overwrites that string after
	// it has answered, so it must not be a constant.
	Ask(ctx context.Context, caller string, want Grant) (Asked, error)
	// Approve approves the request with that hash.
	Approve(ctx context.Context, caller, name, hash string) error
	// Suspend suspends a principal, or with resume lifts the suspension. It returns when the change applies
	// on every node.
	Suspend(ctx context.Context, caller, name string, resume bool) error
	// Revoke permanently revokes a principal, or withdraws the request for one. It returns when the change
	// applies on every node.
	Revoke(ctx context.Context, caller, name string) error
}

// PrincipalLister lists the principals and the requests that wait for approval.
type PrincipalLister interface {
	Principals(ctx context.Context) ([]Principal, error)
	Requests(ctx context.Context) ([]Request, error)
}

var rightsRoutes = [...]route{
	{method: "POST", path: "/v1/sys/principals", name: "ask-principal", any: []Action{Access}, change: true, body: true, serve: (*exchange).ask},
	// The directory decides when a custodian may stand in for an approver.
	{method: "POST", path: "/v1/sys/principals/{name}/approve", name: "approve-principal", any: []Action{Access, Custody}, change: true, body: true, serve: (*exchange).approve},
	{method: "POST", path: "/v1/sys/principals/{name}/suspend", name: "suspend-principal", any: []Action{Access}, change: true, serve: (*exchange).suspend},
	{method: "POST", path: "/v1/sys/principals/{name}/resume", name: "resume-principal", any: []Action{Access}, change: true, serve: (*exchange).resume},
	{method: "POST", path: "/v1/sys/principals/{name}/revoke", name: "revoke-principal", any: []Action{Access}, change: true, serve: (*exchange).revoke},
}

var principalListRoutes = [...]route{
	{method: "GET", path: "/v1/sys/principals", name: "list-principals", any: []Action{Access, Audit}, serve: (*exchange).principals},
	{method: "GET", path: "/v1/sys/requests", name: "list-requests", any: []Action{Access, Custody, Audit}, serve: (*exchange).requests},
}

func (x *exchange) ask() (any, error) {
	var want Grant
	if err := x.decode(&want); err != nil {
		return nil, err
	}
	if !cloakroom.ValidName(want.Name) {
		return nil, problem.Malformed("name must be 1 to 64 lower-case letters, digits, '_', '-' and '.', a letter first")
	}
	x.call.Target = want.Name
	return answerOf(x.server.cfg.Rights.Ask(x.ctx, x.call.Caller, want))
}

func (x *exchange) approve() (any, error) {
	var body sysapi.ApprovePrincipal
	if err := x.decode(&body); err != nil {
		return nil, err
	}
	if body.Hash == "" {
		return nil, problem.Malformed("hash is missing: give the hash that the list of requests shows")
	}
	return nil, x.server.cfg.Rights.Approve(x.ctx, x.call.Caller, x.name, body.Hash)
}

func (x *exchange) suspend() (any, error) {
	return nil, x.server.cfg.Rights.Suspend(x.ctx, x.call.Caller, x.name, false)
}

func (x *exchange) resume() (any, error) {
	return nil, x.server.cfg.Rights.Suspend(x.ctx, x.call.Caller, x.name, true)
}

func (x *exchange) revoke() (any, error) {
	return nil, x.server.cfg.Rights.Revoke(x.ctx, x.call.Caller, x.name)
}

func (x *exchange) principals() (any, error) {
	list, err := x.server.cfg.PrincipalLister.Principals(x.ctx)
	if list == nil {
		list = []Principal{}
	}
	return answerOf(map[string][]Principal{"principals": list}, err)
}

func (x *exchange) requests() (any, error) {
	list, err := x.server.cfg.PrincipalLister.Requests(x.ctx)
	if list == nil {
		list = []Request{}
	}
	return answerOf(map[string][]Request{"requests": list}, err)
}

// answerOf returns value, or nil if there is an error.
func answerOf[T any](value T, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	return value, nil
}

package operator

import (
	"context"

	"cloakroom/internal/sysapi"
)

// Approvals manages the actions that need a second person.
type Approvals interface {
	Approvals(ctx context.Context) ([]sysapi.Approval, error)
	// Decide approves or rejects an action. target names it for the audit log.
	Decide(ctx context.Context, caller, hash string, reject bool) (target string, err error)
	// Confirm adds a second person's approval to a principal that one person made.
	Confirm(ctx context.Context, caller, name string) error
}

// The directory decides when a custodian may stand in for an approver, and which callers may reject.
var approvalRoutes = [...]route{
	{method: "GET", path: "/v1/sys/approvals", name: "list-approvals", any: []Action{Access, Custody, Audit, SchemaWrite}, serve: (*exchange).approvals},
	{method: "POST", path: "/v1/sys/approvals/approve", name: "approve-action", any: []Action{Access, Custody}, change: true, body: true,
		serve: func(x *exchange) (any, error) { return nil, x.decide(false) }},
	{method: "POST", path: "/v1/sys/approvals/reject", name: "reject-action", any: []Action{Access, Custody, Audit, SchemaWrite, Operate}, change: true, body: true,
		serve: func(x *exchange) (any, error) { return nil, x.decide(true) }},
	{method: "POST", path: "/v1/sys/principals/{name}/confirm", name: "confirm-principal", any: []Action{Access}, change: true, serve: (*exchange).confirm},
}

func (x *exchange) approvals() (any, error) {
	list, err := x.server.cfg.Approvals.Approvals(x.ctx)
	return answerOf(map[string][]sysapi.Approval{"approvals": list}, err)
}

func (x *exchange) decide(reject bool) (err error) {
	var body sysapi.DecideApproval
	if err := x.decode(&body); err != nil {
		return err
	}
	x.call.Target, err = x.server.cfg.Approvals.Decide(x.ctx, x.call.Caller, body.Hash, reject)
	return err
}

func (x *exchange) confirm() (any, error) {
	return nil, x.server.cfg.Approvals.Confirm(x.ctx, x.call.Caller, x.name)
}

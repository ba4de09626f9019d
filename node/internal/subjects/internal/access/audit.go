package access

import (
	"context"
	"net"

	"cloakroom/internal/actions"
	"cloakroom/internal/problem"
	"cloakroom/node/audit"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/gate"
	"cloakroom/node/internal/policy"
)

// targetBrowser marks the audit entry of a call with a browser grant.
const targetBrowser = "browser"

// NewEntry starts the audit entry of a request. It leaves out purpose and fields until they are known to be
// names from the schema, because a caller may have sent a personal value in their place.
func NewEntry(req *api.Request, name string) gate.Entry {
	req.Recorded = true // the caller of NewEntry writes the entry before it answers
	entry := gate.Entry{Entry: audit.Entry{RequestID: req.ID, Trace: req.Trace, Action: name}, ActorText: req.Actor, BudgetKey: req.BudgetKey}
	entry.Core = req.Core
	if c, known := req.Caller.(*Caller); known {
		entry.Principal = c.Principal
		if c.Browser != nil {
			entry.Target = targetBrowser
		}
	}
	if req.Remote != "" { // not from a header, which the caller chooses
		entry.Address, _, _ = net.SplitHostPort(req.Remote)
	}
	return entry
}

// AuthorizeAction authorizes a request that names only an action. It audits a refusal.
func (a *Control) AuthorizeAction(req *api.Request, c *Caller, action policy.Action) (gate.Entry, error) {
	entry := NewEntry(req, string(action))
	_, err := c.Authorize(&entry, &policy.Request{Action: action}, a.now().Unix())
	if err == nil && !actions.Has(action, actions.Monitors) { // monitoring must work without the directory
		err = a.CheckView(c.Rules, 0)
	}
	if err != nil {
		return entry, a.Refuse(entry, err)
	}
	return entry, nil
}

// Permit authorizes and audits a request that only reports state. For metrics it audits only refusals,
// because operators need metrics most when the audit log is broken.
func (a *Control) Permit(ctx context.Context, req *api.Request, action policy.Action) error {
	entry, err := a.AuthorizeAction(req, req.Caller.(*Caller), action)
	if err != nil || action == policy.Metrics {
		return err
	}
	return a.gate.Write(ctx, &entry, problem.Outcome(nil))
}

// AuditRefusal audits a request that never reached a Service, such as one with an unknown bearer token or an
// unreadable body.
func AuditRefusal(ctx context.Context, log *audit.Log, req *api.Request, call string, why error) error {
	entry := NewEntry(req, call)
	entry.ActorText = nil                                            // the node may have no keys
	if c, known := req.Caller.(*Caller); known && c.Browser != nil { // bounded, because anybody can get a browser grant from a public page
		entry.Outcome = problem.Outcome(why)
		_, err := log.WriteBounded(ctx, c.Principal, &entry.Entry)
		return err
	}
	return (&gate.Gate{Log: log}).Write(ctx, &entry, problem.Outcome(why))
}

// Refuse audits a refusal, even if the request has timed out. It returns why with advice for the caller,
// or the error of the audit log.
func (a *Control) Refuse(entry gate.Entry, why error) error {
	if err := a.gate.Write(context.Background(), &entry, problem.Outcome(why)); err != nil {
		return err
	}
	return a.Rules().explain(&entry, why)
}

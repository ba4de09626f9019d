package access

import (
	"context"

	"cloakroom/internal/actions"
	"cloakroom/internal/problem"
	"cloakroom/node/internal/gate"
	"cloakroom/node/internal/policy"
)

// TargetBrowser marks the audit entry of a call with a browser grant.
const TargetBrowser = "browser"

// AuthorizeAction authorizes a request that names only an action. entry is its audit entry. It audits a refusal.
func (a *Control) AuthorizeAction(entry *gate.Entry, c *Caller, action actions.Action) error {
	_, err := c.Authorize(entry, &policy.Request{Action: action}, a.now().Unix())
	if err == nil && !actions.Has(action, actions.Monitors) { // monitoring must work without the directory
		err = a.CheckView(c.Rules, 0)
	}
	if err != nil {
		return a.Refuse(*entry, err)
	}
	return nil
}

// Permit authorizes and audits a request that only reports state. For metrics it audits only refusals,
// because operators need metrics most when the audit log is broken.
func (a *Control) Permit(ctx context.Context, entry gate.Entry, c *Caller, action actions.Action) error {
	err := a.AuthorizeAction(&entry, c, action)
	if err != nil || action == actions.Metrics {
		return err
	}
	return a.gate.Write(ctx, &entry, problem.Outcome(nil))
}

// Refuse audits a refusal, even if the request has timed out. It returns why with advice for the caller,
// or the error of the audit log.
func (a *Control) Refuse(entry gate.Entry, why error) error {
	if err := a.gate.Write(context.Background(), &entry, problem.Outcome(why)); err != nil {
		return err
	}
	return a.Rules().explain(&entry, why)
}

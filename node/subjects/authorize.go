package subjects

import (
	"context"
	"net"

	"cloakroom/internal/actions"
	"cloakroom/internal/problem"
	"cloakroom/node/api"
	"cloakroom/node/audit"
	"cloakroom/node/internal/gate"
	"cloakroom/node/policy"
	"cloakroom/securemem"
)

// targetBrowser marks the audit entry of a call with a browser grant.
const targetBrowser = "browser"

// newEntry starts the audit entry of a request. It leaves out purpose and fields until they are known to be
// names from the schema, because a caller may have sent a personal value in their place.
func newEntry(req *api.Request, name string) gate.Entry {
	req.Recorded = true // the caller of newEntry writes the entry before it answers
	entry := gate.Entry{Entry: audit.Entry{RequestID: req.ID, Trace: req.Trace, Action: name}, ActorText: req.Actor}
	if c, known := req.Caller.(*caller); known {
		if entry.Principal = c.name; c.browser != nil {
			entry.Target = targetBrowser
		}
	}
	if req.Remote != "" { // not from a header, which the caller chooses
		entry.Address, _, _ = net.SplitHostPort(req.Remote)
	}
	return entry
}

// authorize checks a request against c's grant.
func (c *caller) authorize(entry *gate.Entry, r *policy.Request, now int64) (policy.Decision, error) {
	entry.ActorBudgets = c.stored.ActorBudgets
	return entry.Authorize(&c.grant, c.stored.Budgets, r, now)
}

// authorizeAction authorizes a request that names only an action. It audits a refusal.
func (s *Service) authorizeAction(req *api.Request, c *caller, action policy.Action) (gate.Entry, error) {
	entry := newEntry(req, string(action))
	_, err := c.authorize(&entry, &policy.Request{Action: action}, s.now().Unix())
	if err == nil && !actions.Has(action, actions.Monitors) { // monitoring must work without the directory
		err = s.checkView(c.rules, 0)
	}
	if err != nil {
		return entry, s.refused(entry, err)
	}
	return entry, nil
}

// Permit authorizes and audits a request that only reports state. For metrics it audits only refusals,
// because operators need metrics most when the audit log is broken.
func (s *Service) Permit(ctx context.Context, req *api.Request, action policy.Action) error {
	entry, err := s.authorizeAction(req, req.Caller.(*caller), action)
	if err != nil || action == policy.Metrics {
		return err
	}
	return s.gate.Write(ctx, &entry, problem.Outcome(nil))
}

// authorizePerson authorizes a call that concerns a person but names no field. source is nil if the call
// names no source. It does not audit a refusal.
func (s *Service) authorizePerson(req *api.Request, call string, action policy.Action, source *api.Source) (entry gate.Entry, how consistency, err error) {
	c := req.Caller.(*caller)
	request, now := policy.Request{Action: action, NoFields: true}, s.now().Unix()
	entry = newEntry(req, call)
	request.Purpose, entry.Purpose = c.rules.purpose(req.Purpose)
	if entry.Asked = 1; source != nil {
		request.Issuer = source.Issuer
	}
	securemem.Do(func() { _, err = c.authorize(&entry, &request, now) })
	if err == nil {
		err = s.checkView(c.rules, 0)
	}
	if how.level = req.Level; err == nil {
		how.waits, err = s.opaque.OpenIndex(nil, req.Index)
	}
	return entry, how, err
}

// Refused audits a request that never reached a Service, such as one with an unknown bearer token or an
// unreadable body.
func Refused(ctx context.Context, log *audit.Log, req *api.Request, call string, why error) error {
	entry := newEntry(req, call)
	entry.ActorText = nil                                            // the node may have no keys
	if c, known := req.Caller.(*caller); known && c.browser != nil { // anybody can get a grant from a public page
		entry.Outcome = problem.Outcome(why)
		_, err := log.WriteBounded(ctx, c.name, &entry.Entry)
		return err
	}
	return (&gate.Gate{Log: log}).Write(ctx, &entry, problem.Outcome(why))
}

// refused audits a refusal, even if the request has timed out. It returns why with advice for the caller,
// or the error of the audit log.
func (s *Service) refused(entry gate.Entry, why error) error {
	if err := s.gate.Write(context.Background(), &entry, problem.Outcome(why)); err != nil {
		return err
	}
	return s.currentRules().explain(&entry, why)
}

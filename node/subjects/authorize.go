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

// entryOf starts the audit entry of a request. Purpose and fields are filled
// in only once they are known to be names of the schema: what a caller wrote
// may be anything, a value included.
func entryOf(req *api.Request, name string) gate.Entry {
	req.Recorded = true // by the handler that asked for the entry, before the answer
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

// authorize decides on a request by the grant of c.
func (c *caller) authorize(entry *gate.Entry, r *policy.Request, now int64) (policy.Decision, error) {
	entry.ActorBudgets = c.stored.ActorBudgets
	return entry.Authorize(&c.grant, c.stored.Budgets, r, now)
}

// operate authorizes a request that needs only an action. It records a refusal.
func (s *Service) operate(req *api.Request, c *caller, action policy.Action) (gate.Entry, error) {
	entry := entryOf(req, string(action))
	_, err := c.authorize(&entry, &policy.Request{Action: action}, s.now().Unix())
	if err == nil && !actions.Has(action, actions.Monitors) { // these are needed most when the directory is lost
		err = s.current(c.rules, 0)
	}
	if err != nil {
		return entry, s.refused(entry, err)
	}
	return entry, nil
}

// Permit decides on a request that only shows how things are, and records it. Of
// requests for metrics it records only refusals: operators need metrics most when the
// audit log is broken.
func (s *Service) Permit(ctx context.Context, req *api.Request, action policy.Action) error {
	entry, err := s.operate(req, req.Caller.(*caller), action)
	if err != nil || action == policy.Metrics {
		return err
	}
	return s.gate.Write(ctx, &entry, problem.Outcome(nil))
}

// authorizePerson authorizes a call about a person that names no field. source is nil if it
// names none. The caller records a refusal.
func (s *Service) authorizePerson(req *api.Request, call string, action policy.Action, source *api.Source) (entry gate.Entry, how sight, err error) {
	c := req.Caller.(*caller)
	request, now := policy.Request{Action: action, NoFields: true}, s.now().Unix()
	entry = entryOf(req, call)
	request.Purpose, entry.Purpose = c.rules.purpose(req.Purpose)
	if entry.Asked = 1; source != nil {
		request.Issuer = source.Issuer
	}
	securemem.Do(func() { _, err = c.authorize(&entry, &request, now) })
	if err == nil {
		err = s.current(c.rules, 0)
	}
	if how.level = req.Level; err == nil {
		how.waits, err = s.opaque.OpenIndex(nil, req.Index)
	}
	return entry, how, err
}

// Refused records a request that never reached a Service: an unknown
// caller, a body that cannot be read.
func Refused(ctx context.Context, log *audit.Log, req *api.Request, call string, why error) error {
	entry := entryOf(req, call)
	entry.ActorText = nil                                            // the node may have no keys
	if c, known := req.Caller.(*caller); known && c.browser != nil { // anybody can get a grant from a public page
		entry.Outcome = problem.Outcome(why)
		_, err := log.WriteBounded(ctx, c.name, &entry.Entry)
		return err
	}
	return (&gate.Gate{Log: log}).Write(ctx, &entry, problem.Outcome(why))
}

// refused records a refusal, also when the request's time is over, and returns why with advice.
func (s *Service) refused(entry gate.Entry, why error) error {
	if err := s.gate.Write(context.Background(), &entry, problem.Outcome(why)); err != nil {
		return err
	}
	return s.rulesNow().explain(&entry, why)
}

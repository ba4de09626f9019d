package subjects

import (
	"context"
	"errors"
	"net"
	"slices"

	"cloakroom"
	"cloakroom/internal/actions"
	"cloakroom/internal/problem"
	"cloakroom/node/api"
	"cloakroom/node/audit"
	"cloakroom/node/internal/gate"
	"cloakroom/node/policy"
	"cloakroom/securemem"
)

// entryOf starts the audit entry of a request. Purpose and fields are filled
// in only once they are known to be names of the schema: what a caller wrote
// may be anything, a value included.
func entryOf(req *api.Request, name string) gate.Entry {
	req.Recorded = true // by the handler that asked for the entry, before the answer
	entry := gate.Entry{Entry: audit.Entry{RequestID: req.ID, Trace: req.Trace, Action: name}}
	if c, known := req.Caller.(*caller); known {
		entry.Principal = c.name
	}
	if req.Remote != "" { // not from a header, which the caller chooses
		entry.Address, _, _ = net.SplitHostPort(req.Remote)
	}
	return entry
}

// authorize decides on a request by the grant of c.
func (c *caller) authorize(entry *gate.Entry, r *policy.Request, now int64) (policy.Decision, error) {
	return entry.Authorize(&c.grant, c.budgets, r, now)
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
	return (&gate.Gate{Log: log}).Write(ctx, &entry, problem.Outcome(why))
}

// refused records a refusal, also when the request's time is over, and returns why with advice.
func (s *Service) refused(entry gate.Entry, why error) error {
	if err := s.gate.Write(context.Background(), &entry, problem.Outcome(why)); err != nil {
		return err
	}
	if errors.Is(why, cloakroom.ErrDenied) {
		return api.Because(why, s.wanted(entry.Principal, entry.Needs()))
	}
	if errors.Is(why, cloakroom.ErrPurpose) {
		return api.Because(why, "name a purpose that the grant covers and that one of the fields asked for is declared for")
	}
	return why
}

// refusedSource is refused for a call that can name a source. needs says which grant it takes.
func (s *Service) refusedSource(entry gate.Entry, why error, needs string) error {
	if err := s.refused(entry, why); !errors.Is(err, cloakroom.ErrDenied) {
		return err
	}
	return api.Because(why, "it takes a grant with "+needs)
}

// wanted says what a denied caller lacks.
func (s *Service) wanted(principal string, action policy.Action) string {
	if p := s.rulesNow().view.PrincipalNamed(principal); p != nil && slices.Contains(p.Grant.Actions, action) {
		return "the grant has the action " + string(action) + ", but not for these fields, this form, this domain or this issuer"
	}
	return "it takes a grant with the action " + string(action)
}

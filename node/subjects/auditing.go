package subjects

import (
	"context"
	"errors"
	"net"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/problem"
	"cloakroom/node/api"
	"cloakroom/node/audit"
	"cloakroom/node/audittrail"
	"cloakroom/node/policy"
)

// entryOf starts the audit entry of a request. Purpose and fields are filled
// in only once they are known to be names of the schema: what a caller wrote
// may be anything, a value included.
func entryOf(req *api.Request, c *caller, action policy.Action) audit.Entry {
	req.Recorded = true // by whoever asked for the entry, before the answer
	return audit.Entry{
		RequestID: req.ID,
		Trace:     req.Trace,
		Principal: c.name,
		Address:   addressOf(req),
		Action:    string(action),
	}
}

// addressOf returns the caller's IP address. It ignores headers, which the caller chooses.
func addressOf(req *api.Request) (host string) {
	if req.Remote != "" {
		host, _, _ = net.SplitHostPort(req.Remote)
	}
	return host
}

// recordIn records a read together with the people that its answer will show.
func (r *read) recordIn(t *audittrail.Trail) error {
	var behind []cloakroom.Pseudonym
	if len(r.alias.at) > 0 {
		behind = r.behind.ids
	}
	if r.found == len(r.ids) {
		return t.Record(&r.entry, r.ids, behind)
	}
	r.shown = r.shown[:0]
	for i, id := range r.ids {
		if r.states[i] != absent && r.states[i] != unreachable {
			r.shown = append(r.shown, id)
		}
	}
	defer clear(r.shown)
	return t.Record(&r.entry, r.shown, behind)
}

// Refused records a request that never reached a Service: an unknown
// caller, a body that cannot be read.
func Refused(ctx context.Context, log *audit.Log, req *api.Request, call string, why error) error {
	entry := audit.Entry{
		RequestID: req.ID,
		Trace:     req.Trace,
		Action:    call,
		Address:   addressOf(req),
		Outcome:   problem.Outcome(why),
	}
	if c, known := req.Caller.(*caller); known {
		entry.Principal = c.name
		return log.Write(ctx, &entry)
	}
	_, err := log.WriteBounded(ctx, "", &entry)
	return err
}

// record writes down what a request came to, also when its time is over: a read
// may have spent it on a shard that can't answer. The log has a limit of its own.
func (s *Service) record(entry *audit.Entry) error {
	return s.audit.Write(context.Background(), entry)
}

// refused records a request that a gate turned away and returns why it was.
func (s *Service) refused(entry audit.Entry, why error) error {
	entry.Outcome = problem.Outcome(why)
	if err := s.record(&entry); err != nil {
		return err
	}
	if errors.Is(why, cloakroom.ErrDenied) {
		return api.Because(why, s.wanted(&entry))
	}
	if errors.Is(why, cloakroom.ErrPurpose) {
		return api.Because(why, "name a purpose that the grant covers and that one of the fields asked for is declared for")
	}
	return why
}

// wanted says what a denied caller lacks.
func (s *Service) wanted(entry *audit.Entry) string {
	for _, p := range s.rulesNow().view.Principals {
		if p.Name == entry.Principal && slices.Contains(p.Grant.Actions, directory.Action(entry.Action)) {
			return "the grant has the action " + entry.Action + ", but not for these fields, this form, this domain or this issuer"
		}
	}
	return "it takes a grant with the action " + entry.Action
}

// intent records a write before anything is proposed.
func (s *Service) intent(ctx context.Context, entry audit.Entry) error {
	entry.Outcome = "intent"
	return s.audit.Write(ctx, &entry)
}

// outcome records how a write ended and returns err. When the record cannot be
// written the write has been done all the same: the intent stands in the log,
// and the caller hears outcome-unknown, because that is what the log can show.
func (s *Service) outcome(entry audit.Entry, err error) error {
	entry.Outcome = problem.Outcome(err)
	if err == nil && entry.Missing == 0 {
		entry.Found = entry.Asked
	}
	if failed := s.record(&entry); failed != nil && err == nil {
		return cloakroom.ErrOutcomeUnknown
	}
	return err
}

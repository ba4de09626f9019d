package subjects

import (
	"cmp"
	"context"
	"errors"

	"cloakroom"
	"cloakroom/internal/problem"
	"cloakroom/node/api"
	"cloakroom/node/audit"
	"cloakroom/node/policy"
	"cloakroom/securemem"
)

// LookUp returns the pseudonym that the person of a source has in a domain. It changes nothing.
func (s *Service) LookUp(ctx context.Context, req *api.Request, source *api.Source, domain []byte) (api.Deposited, error) {
	c := req.Caller.(*caller)
	action := policy.Deposit // a depositor learns the same from an upsert
	if !c.grant.Actions.Has(action) {
		action = policy.Read
	}
	entry, how, err := s.authorizeSource(req, "lookup", action, source)
	number, known := c.rules.domain(domain)
	if err == nil && (!known || !c.grant.Domains.Has(number)) {
		err = cloakroom.ErrDenied
	}
	var answer api.Deposited
	if err == nil {
		answer, err = s.lookUp(ctx, how, source, number)
		// A look-up and a read of the same person count once. A miss counts too, or a
		// caller over its budget could still learn who exists.
		counted := answer.ID
		if err != nil {
			counted = cloakroom.Pseudonym(s.handleOf(source))
		}
		err = cmp.Or(s.meter.charge(ctx, c, counted), err)
	}
	if err != nil {
		return api.Deposited{}, s.refusedSource(entry, err, "the action deposit or read, this issuer and this domain")
	}
	entry.Outcome, entry.Found = problem.Outcome(nil), 1
	return answer, s.record(&entry)
}

func (s *Service) lookUp(ctx context.Context, how sight, source *api.Source, domain cloakroom.Domain) (answer api.Deposited, err error) {
	t, err := s.follow(ctx, how, s.handleOf(source))
	if err != nil {
		return answer, err
	}
	id, has, err := s.pseudonymIn(ctx, how, &t, domain)
	var now standing
	if has {
		now, err = s.standingOf(ctx, how, &t)
	}
	switch {
	case err != nil:
		return answer, err
	case now.lives:
		return api.Deposited{ID: id, Version: s.versionIn(domain, now.version)}, nil
	case s.mayBeLost(&t):
		return answer, errMayBeLost
	}
	return answer, cloakroom.ErrNotFound
}

// authorizeSource is the gate of a call that names no field. source is nil if it names none.
func (s *Service) authorizeSource(req *api.Request, call string, action policy.Action, source *api.Source) (entry audit.Entry, how sight, err error) {
	c := req.Caller.(*caller)
	purpose, name := c.rules.purpose(req.Purpose)
	entry = entryOf(req, c, action)
	entry.Action, entry.Purpose, entry.Asked = call, name, 1
	now := s.now().Unix()
	if source == nil {
		err = policy.DecideAction(&c.grant, &policy.Request{Action: action, Purpose: purpose}, now)
	} else {
		securemem.Do(func() {
			err = policy.DecideSource(&c.grant, &policy.Request{Action: action, Purpose: purpose, Issuer: source.Issuer}, now)
		})
	}
	if err == nil {
		err = s.current(c.rules, 0)
	}
	if how.level = req.Level; err == nil {
		how.waits, err = s.opaque.OpenIndex(nil, req.Index)
	}
	return entry, how, err
}

// refusedSource records the refusal of such a call. needs says which grant it takes.
func (s *Service) refusedSource(entry audit.Entry, why error, needs string) error {
	if err := s.refused(entry, why); !errors.Is(err, cloakroom.ErrDenied) {
		return err
	}
	return api.Because(why, "it takes a grant with "+needs)
}

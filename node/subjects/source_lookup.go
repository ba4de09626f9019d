package subjects

import (
	"cmp"
	"context"

	"cloakroom"
	"cloakroom/node/api"
	"cloakroom/node/policy"
)

// LookUp returns the pseudonym that the person of a source has in a domain. It changes nothing.
func (s *Service) LookUp(ctx context.Context, req *api.Request, source *api.Source, domain []byte) (api.Deposited, error) {
	c := req.Caller.(*caller)
	action := policy.Deposit // a depositor learns the same from an upsert
	if !c.grant.Actions.Has(action) {
		action = policy.Read
	}
	entry, how, err := s.authorizePerson(req, "lookup", action, source)
	number, known := c.rules.domain(domain)
	if err == nil && (!known || !c.grant.Domains.Has(number)) {
		err = errNoDomain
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
		err = cmp.Or(s.gate.Charge(ctx, &entry, counted), err)
	}
	if err != nil {
		return api.Deposited{}, s.refused(entry, err)
	}
	entry.Found, entry.Subjects = 1, []cloakroom.Pseudonym{answer.ID}
	defer clear(entry.Subjects)
	return answer, s.gate.Record(ctx, &entry, nil, nil)
}

func (s *Service) lookUp(ctx context.Context, how consistency, source *api.Source, domain cloakroom.Domain) (answer api.Deposited, err error) {
	t, err := s.follow(ctx, how, s.handleOf(source))
	if err != nil {
		return answer, err
	}
	id, has, err := s.pseudonymIn(ctx, how, &t, domain)
	var now personState
	if has {
		now, err = s.stateOf(ctx, how, &t)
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

package subjects

import (
	"context"
	"errors"

	"cloakroom"
	"cloakroom/internal/actions"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/subjects/internal/store"
)

// LookUp returns the pseudonym that the person of a source has in a domain. It changes nothing.
func (s *Service) LookUp(ctx context.Context, req *api.Request, source *api.Source, domain []byte) (api.Deposited, error) {
	c := req.Caller
	action := actions.Deposit // an upsert would reveal the same pseudonym to a depositor
	if !c.Grant.Actions.Has(action) {
		action = actions.Read
	}
	entry, how, err := s.authorizePerson(req, "lookup", action, source)
	number, known := c.Rules.Domain(domain)
	if err == nil && (!known || !c.Grant.Domains.Has(number)) {
		err = access.ErrNoDomain
	}
	var answer api.Deposited
	if err == nil {
		answer, err = s.lookUp(ctx, how, source, number)
		if errors.Is(err, cloakroom.ErrNotFound) && how.Level == cloakroom.Lease { // the replica may lag
			answer, err = s.lookUp(ctx, store.Linearizable, source, number)
		}
		match := []cloakroom.Pseudonym{answer.ID}
		defer clear(match)
		if err != nil {
			match = nil
		}
		// A miss is charged too. The budget's refusal comes first, so that it hides whether the person exists.
		query := cloakroom.Pseudonym(s.store.HandleOf(source))
		if chargeErr := s.gate.ChargeMatch(ctx, &entry, query, match...); chargeErr != nil {
			err = chargeErr
		}
	}
	if err != nil {
		return api.Deposited{}, s.access.Refuse(entry, err)
	}
	entry.Found, entry.Subjects = 1, []cloakroom.Pseudonym{answer.ID}
	defer clear(entry.Subjects)
	return answer, s.gate.Record(ctx, &entry, nil, nil)
}

func (s *Service) lookUp(ctx context.Context, how store.ReadOptions, source *api.Source, domain cloakroom.Domain) (answer api.Deposited, err error) {
	t, err := s.store.Follow(ctx, how, s.store.HandleOf(source))
	if err != nil {
		return answer, err
	}
	id, has, err := s.store.PseudonymIn(ctx, how, &t, domain)
	var now store.PersonState
	if has && t.Known {
		now, err = s.store.StateOf(ctx, how, &t)
	}
	switch {
	case err != nil:
		return answer, err
	case now.Lives:
		return api.Deposited{ID: id, Version: s.store.VersionIn(domain, now.Version)}, nil
	case s.store.MayBeLost(&t):
		return answer, store.ErrMayBeLost
	}
	return answer, cloakroom.ErrNotFound
}

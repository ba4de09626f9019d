package subjects

import (
	"context"
	"errors"
	"slices"

	"cloakroom"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/subjects/internal/slow"
	"cloakroom/node/record"
)

// maxDerivations limits the rounds of key derivation in one read. It needs another if a value was replaced meanwhile.
const maxDerivations = 3

var (
	errSlowChanges = cloakroom.Because(cloakroom.ErrUnavailable,
		"a slow value was replaced during every attempt to read it")
	errSlowCost = cloakroom.Because(cloakroom.ErrUnavailable,
		"a stored slow value has a cost that this node does not accept: "+
			"write the value again, or read the other fields")
)

// checkSlowCount refuses to read too many slow values. It counts the people who were asked for, so the answer
// does not depend on who has a value.
func checkSlowCount(fields []*access.Field, people int) error {
	count := 0
	for _, f := range fields {
		if !f.Slow {
			continue
		}
		count += people
		if count > cloakroom.MaxSlowValues {
			return cloakroom.Faults{slow.TooMany(f.Name)}
		}
	}
	return nil
}

// deriveKeys derives the keys that r lacks for the slow values that it has fetched. If there were any, it moves the
// caller to the newest rules, and returns errWaited.
func (s *Service) deriveKeys(ctx context.Context, r *read, req *api.Request) error {
	if !slices.ContainsFunc(r.fields, func(f *access.Field) bool { return f.Slow }) {
		return nil
	}
	keys, err := s.missingKeys(r)
	if err != nil || len(keys) == 0 {
		return err
	}
	if r.derivations == maxDerivations {
		return errSlowChanges
	}
	r.derivations++
	err = s.slow.Run(ctx, req, len(keys), func(i int) { s.records.DeriveSlow(&keys[i]) })
	// Reserve the space for all rounds. If append had to move the keys, their old copy would not be wiped.
	r.slowKeys = slices.Grow(r.slowKeys, maxDerivations*cloakroom.MaxSlowValues-len(r.slowKeys))
	r.slowKeys = append(r.slowKeys, keys...)
	clear(keys)
	if err != nil {
		return err
	}
	current, known := r.caller.Under(s.access.Rules())
	if !known {
		return cloakroom.ErrUnauthenticated
	}
	r.caller = current
	return errWaited
}

// missingKeys returns a key, with only its header, for each fetched slow value that r has no key for. A person with
// a value that cannot be derived becomes unavailable, so that the rest of the page is still answered.
func (s *Service) missingKeys(r *read) (keys []record.SlowKey, err error) {
	if err := checkSlowCount(r.fields, len(r.ids)); err != nil { // the grant may have grown meanwhile
		return nil, err
	}
	for i := range r.ids {
		from, at := r.recordsOf(i)
		if from == nil {
			continue
		}
		for c, f := range r.fields {
			rec := from.record(at, c)
			if !f.Slow || rec == nil {
				continue
			}
			header, err := s.records.SlowHeaderOf(*from.token(at, c), f.Number, rec)
			if errors.Is(err, record.ErrSlowCost) {
				s.log.Warn("a stored slow value has a cost that this node does not accept", "field", f.Name)
				if len(r.ids) == 1 {
					return nil, errSlowCost
				}
				r.states[i] = unreachable
				r.found--
				break
			}
			if err != nil {
				return nil, err
			}
			if !slices.ContainsFunc(r.slowKeys, func(key record.SlowKey) bool { return key.Header == header }) {
				keys = append(keys, record.SlowKey{Header: header})
			}
		}
	}
	return keys, nil
}

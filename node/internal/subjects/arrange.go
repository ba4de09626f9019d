package subjects

import (
	"bytes"
	"context"

	"cloakroom"
	"cloakroom/internal/actions"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/policy"
	"cloakroom/node/internal/search"
	"cloakroom/securemem"
)

// Arrange filters and sorts the given people by a field. Repeated filters could reveal a value letter by
// letter, so the call is authorized, charged and audited as a plain resolve of all the people. It needs no
// search index.
func (s *Service) Arrange(ctx context.Context, req *api.Request, a *api.Arrange) (api.Arranged, error) {
	r := s.reads.get()
	defer s.reads.put(r)
	r.scope = readScope{name: "arrange", field: a.Field}
	q := &api.Query{Form: []byte(policy.Plain.String())}
	locale, err := search.ParseLocale(string(a.Locale))
	if err != nil {
		return api.Arranged{}, err
	}
	var words []byte // encrypted, because the body does not outlast a wait for a turn
	if a.Contains != nil {
		securemem.Do(func() {
			words, err = s.records.Seal(nil, cloakroom.RecordToken{}, cloakroom.SubjectField, 0, 0, false, a.Contains)
		})
		if err != nil {
			return api.Arranged{}, err
		}
	}
	if err := s.authorizeRead(ctx, r, req, q, actions.Resolve); err != nil {
		return api.Arranged{}, err
	}
	ids, err := s.chargeRead(ctx, r, a.IDs)
	if err != nil {
		return api.Arranged{}, err
	}
	if err := s.fetchPeople(ctx, r, req, ids); err != nil {
		return api.Arranged{}, s.access.Refuse(r.entry, err)
	}
	query, err := s.searcher.NewQuery(ctx, r.fields[0].SearchField(true), 0)
	if err != nil {
		return api.Arranged{}, s.access.Refuse(r.entry, err)
	}
	defer query.Close()
	if words != nil {
		securemem.Do(func() { err = s.setEncryptedWords(r, query, words) })
		if err != nil {
			return api.Arranged{}, s.access.Refuse(r.entry, err)
		}
	}
	if err := s.auditRead(ctx, r, a.Asked); err != nil {
		return api.Arranged{}, err
	}
	done, kept := api.Arranged{}, make([]int, 0, len(a.IDs))
	securemem.Do(func() { kept, err = r.filter(kept, query, words != nil) })
	if err == nil && a.Order != 0 {
		err = query.Sort(ctx, kept, len(a.IDs), locale, a.Order,
			func(i int) ([]byte, error) { return r.value(i, query) },
			func(i, j int) int { return bytes.Compare(a.IDs[i][:], a.IDs[j][:]) })
	}
	if err != nil {
		return api.Arranged{}, err
	}
	done.IDs = make([]cloakroom.Pseudonym, len(kept))
	for k, i := range kept {
		done.IDs[k] = a.IDs[i]
	}
	done.Missing = emptyIDs(nil, len(a.IDs)-r.found)
	done.Unavailable = emptyIDs(nil, len(a.IDs)-r.found)
	for i, id := range a.IDs {
		switch r.states[i] {
		case absent:
			done.Missing = append(done.Missing, id)
		case unreachable:
			done.Unavailable = append(done.Unavailable, id)
		}
	}
	return done, nil
}

// setEncryptedWords decrypts the words of an arrange into its query. It runs inside securemem.Do.
func (s *Service) setEncryptedWords(r *read, query *search.Query, encrypted []byte) error {
	words, _, err := s.records.Open(query.Scratch(), cloakroom.RecordToken{}, cloakroom.SubjectField, encrypted)
	if err == nil {
		setWords(query, r.fields, words)
	}
	return err
}

// filter appends to kept the positions of the people who were found. If byWords is set, their value must
// also match the query.
func (r *read) filter(kept []int, query *search.Query, byWords bool) ([]int, error) {
	for i := range r.ids {
		keep := r.states[i] != absent && r.states[i] != unreachable
		if keep && byWords {
			value, err := r.value(i, query)
			if err != nil {
				return nil, err
			}
			keep = value != nil && query.Matches(value)
		}
		if keep {
			kept = append(kept, i)
		}
	}
	return kept, nil
}

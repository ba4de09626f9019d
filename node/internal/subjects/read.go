package subjects

import (
	"context"
	"errors"

	"cloakroom"
	"cloakroom/internal/actions"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/securemem"
)

// A read goes through these stages:
//
//	authorize  decide which fields the caller may see (read_authorize.go)
//	charge     count the people against the caller's budget
//	fetch      copy their encrypted records from the shards (read_fetch.go)
//	admit      wait for a turn, if the answer is large (read_turn.go)
//	derive     derive the keys of slow values (read_slow.go)
//	audit      record whom the answer shows
//	decrypt    write the values into the reply (read_decrypt.go)
//
// One loop repeats fetch, admit and derive until the records are complete and no wait has come after them.

// A stage returns one of these errors to have the records fetched again. No caller sees them.
var (
	errCut = errors.New("the records exceed the limit of the fetch")
	// An erasure or a revocation may have taken effect during a wait, so the read must also be authorized again.
	errWaited = errors.New("the read has waited since it fetched")
)

// Resolve writes the values of a page of pseudonyms to reply.
func (s *Service) Resolve(ctx context.Context, req *api.Request, q *api.Query, reply *api.ResolveReply) error {
	r := s.reads.get()
	defer s.reads.put(r)
	if err := s.authorizeRead(ctx, r, req, q, actions.Resolve); err != nil {
		return err
	}
	ids, err := s.chargeRead(ctx, r, q.IDs)
	if err != nil {
		return err
	}
	if err := s.fetchPeople(ctx, r, req, ids); err != nil {
		return s.access.Refuse(r.entry, err)
	}
	if err := s.auditRead(ctx, r, q.Asked); err != nil {
		return err
	}
	reply.Withheld = r.withheld
	reply.OverBudget(q.IDs[len(r.ids):], r.budgetWait)
	securemem.Do(func() { err = r.decryptPage(r.ids, reply) })
	return err
}

// Get writes one subject and its version to reply.
func (s *Service) Get(ctx context.Context, req *api.Request, id cloakroom.Pseudonym, q *api.Query,
	reply *api.SubjectReply) error {
	r := s.reads.get()
	defer s.reads.put(r)
	r.single[0] = id
	if err := s.authorizeRead(ctx, r, req, q, actions.Read); err != nil {
		return err
	}
	ids, err := s.chargeRead(ctx, r, r.single[:])
	if err != nil {
		return err
	}
	if err := s.fetchPeople(ctx, r, req, ids); err != nil {
		return s.access.Refuse(r.entry, err)
	}
	if err := s.auditRead(ctx, r, 1); err != nil {
		return err
	}
	from, version, err := r.subjectFound()
	if err != nil {
		return err
	}
	version = s.store.VersionIn(r.domain, version)
	reply.Withheld = r.withheld
	reply.Narrowed = r.narrowed
	from.listRenewals(reply, s.now())
	securemem.Do(func() { err = from.decryptSubject(id, version, reply) })
	return err
}

// chargeRead charges ids to the caller's budget, and returns those that may be read. If the query has PartialBudget,
// that can be fewer than all, and they are then at the front of ids. It audits a refusal.
func (s *Service) chargeRead(ctx context.Context, r *read, ids []cloakroom.Pseudonym) ([]cloakroom.Pseudonym, error) {
	var fit int
	err := r.checkFields(len(ids))
	if err == nil {
		fit, err = s.charge(ctx, r, ids)
	}
	if err != nil {
		r.entry.Asked = len(ids)
		return nil, s.access.Refuse(r.entry, err)
	}
	return ids[:fit], nil
}

// charge returns how many of ids the budget allows.
func (s *Service) charge(ctx context.Context, r *read, ids []cloakroom.Pseudonym) (int, error) {
	r.budgetWait = 0
	if !r.query.PartialBudget {
		return len(ids), s.gate.Charge(ctx, &r.entry, ids...)
	}
	fit, over, err := s.gate.ChargeSome(ctx, &r.entry, ids)
	if over != nil {
		r.entry.Withheld = len(ids) - fit
		if !over.Oversized {
			r.budgetWait = over.Wait
		}
	}
	return fit, err
}

// fetchPeople fetches the records of ids, ready for decryption. For actions.Read it also fetches the subject record,
// which has the version.
func (s *Service) fetchPeople(ctx context.Context, r *read, req *api.Request, ids []cloakroom.Pseudonym) error {
	r.beginFetch(req)
	retries := 0
	for { // see finishFetch for the other bounds
		err := s.fetchRecords(ctx, r, req, ids, r.action == actions.Read)
		err = s.finishFetch(ctx, r, req, err)
		switch {
		case errors.Is(err, errCut):
			continue
		case errors.Is(err, errWaited):
			err = s.decideRead(r, req)
		case errors.Is(err, cloakroom.ErrStaleSchema) && retries < store.MaxRetries:
			retries++
			err = s.reauthorizeRead(ctx, r, req)
		default:
			return err
		}
		if err != nil {
			return err
		}
	}
}

// finishFetch takes a fetch that has returned fetchErr through the stages admit and derive. A loop over errCut and
// errWaited ends, because each round doubles the limit, waits within the deadline, or is one of maxDerivations.
func (s *Service) finishFetch(ctx context.Context, r *read, req *api.Request, fetchErr error) error {
	cut := errors.Is(fetchErr, errCut)
	if fetchErr != nil && !cut {
		return fetchErr
	}
	if err := r.admit(req, cut); err != nil {
		return err
	}
	return s.deriveKeys(ctx, r, req)
}

// auditRead audits a read, with the people that its reply will show. Call it before decrypting a value.
func (s *Service) auditRead(ctx context.Context, r *read, asked int) error {
	r.entry.Asked = asked
	r.entry.Found = r.found
	r.entry.Missing = len(r.ids) - r.found
	var secondaryTargets []cloakroom.Pseudonym
	if len(r.secondary.at) > 0 {
		secondaryTargets = r.secondaryTargets.ids
	}
	if r.found == len(r.ids) {
		return s.gate.Record(ctx, &r.entry, r.ids, secondaryTargets)
	}
	r.shown = emptyIDs(r.shown, len(r.ids))
	for i, id := range r.ids {
		if r.states[i] != absent && r.states[i] != unreachable {
			r.shown = append(r.shown, id)
		}
	}
	return s.gate.Record(ctx, &r.entry, r.shown, secondaryTargets)
}

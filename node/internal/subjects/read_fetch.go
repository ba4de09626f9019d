package subjects

import (
	"context"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/subjects/internal/flags"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/node/record"
	"cloakroom/securemem"
)

// fetchRecords turns ids into record tokens, sorts them by shard, and copies the encrypted records from each shard.
// withSubject also fetches the subject records. It returns [cloakroom.ErrStaleSchema] if a shard knows a
// newer schema than the one that authorized the read.
func (s *Service) fetchRecords(ctx context.Context, r *read, req *api.Request, ids []cloakroom.Pseudonym,
	withSubject bool) error {
	r.ids = ids
	r.secondary.begin()
	r.columns = len(r.fields)
	if withSubject {
		r.columns++
	}
	if err := s.computeTokens(r); err != nil {
		return err
	}
	if err := s.readShards(ctx, r, req.Level, req.Purpose); err != nil {
		return err
	}
	if r.records.Schema > r.caller.Rules.View.Schema.Epoch {
		return cloakroom.ErrStaleSchema // some of the fields may have retired
	}
	if withSubject {
		return s.markSubject(ctx, r, req)
	}
	r.markPresent()
	return s.fetchWithoutFields(ctx, r, req)
}

// computeTokens computes the slots and record tokens of r.ids, and orders the tokens by shard. All fields of an id
// are adjacent, so that one read lock covers them.
func (s *Service) computeTokens(r *read) (err error) {
	size := len(r.ids)
	r.slots = grow(r.slots, size)
	r.order = grow(r.order, size)
	r.at = grow(r.at, size)
	r.column = grow(r.column, size)
	r.tokens = grow(r.tokens, size*r.columns)
	securemem.Do(func() { err = s.fillTokens(r) }) // one Do for all cipher calls is cheaper than one each
	return err
}

// fillTokens is the part of computeTokens that uses keys. It runs inside securemem.Do.
func (s *Service) fillTokens(r *read) error {
	s.records.Slots(r.ids, r.slots)
	r.sortByShard(r.caller.Rules)
	for c := range r.columns {
		number := cloakroom.SubjectField
		if c < len(r.fields) {
			number = r.fields[c].Number
		}
		if err := s.records.Tokens(number, r.ids, r.column); err != nil {
			return err
		}
		for i, token := range r.column {
			r.tokens[int(r.at[i])*r.columns+c] = token
		}
	}
	return nil
}

// readShards reads from all shards in parallel. It marks the ids of a failed shard as unreachable, and returns a
// shard's error only if all shards failed.
func (s *Service) readShards(ctx context.Context, r *read, level cloakroom.Consistency, purpose []byte) error {
	r.states = grow(r.states, len(r.ids))
	clear(r.states)
	r.records.Reset()
	r.lapsed = false
	spans := r.records.Extend(len(r.tokens))
	r.parts = r.parts[:0]
	for shard := range r.caller.Rules.View.Shards {
		from := int(r.bounds[shard]) * r.columns
		to := int(r.bounds[shard+1]) * r.columns
		if from < to {
			wait := store.IndexOf(r.waits, cloakroom.ShardID(shard))
			r.parts = append(r.parts, cluster.Part{Shard: cloakroom.ShardID(shard),
				Index: wait.Index, Generation: wait.Generation, Tokens: r.tokens[from:to], Spans: spans[from:to]})
		}
	}
	var checkedAt time.Duration
	if r.shared {
		s.cluster.ReadShared(ctx, r.parts, &r.records)
	} else {
		checkedAt = s.cluster.ReadParts(ctx, level, r.parts, &r.records)
	}
	if err := s.access.CheckView(r.caller.Rules, checkedAt); err != nil {
		return err
	}
	if r.records.Cut {
		return errCut
	}
	failed := 0
	for i := range r.parts {
		if p := &r.parts[i]; p.Err != nil {
			failed++
			for _, at := range r.order[r.bounds[p.Shard]:r.bounds[p.Shard+1]] {
				r.states[at] = unreachable
			}
		}
	}
	if failed > 0 && failed == len(r.parts) {
		return r.parts[0].Err
	}
	return r.dropRestricted(&s.cluster.Directory().Flags, s.records, purpose)
}

// dropRestricted drops all fetched records of the people who must not be served for a purpose.
// From here on they are treated like people who do not exist. It computes a token only for an id
// whose slot has flags.
func (r *read) dropRestricted(list *directory.Flags, records *record.Codec, purpose []byte) error {
	if r.scope.hidden {
		return nil
	}
	nobodyRestricted := list.Count(directory.Restriction) == 0 &&
		list.Count(directory.Objection) == 0 &&
		list.Count(directory.ScheduledErasure) == 0
	if nobodyRestricted {
		return nil
	}
	for i, slot := range r.slots {
		if len(list.In(slot)) == 0 {
			continue
		}
		if err := records.Tokens(cloakroom.SubjectField, r.ids[i:i+1], r.column); err != nil {
			return err
		}
		if flags.Restricts(list.Of(slot, r.column[0]), purpose) {
			clear(r.records.Spans[int(r.at[i])*r.columns:][:r.columns])
		}
	}
	return nil
}

// markPresent drops the records that the caller may not see, and marks the ids with remaining records as
// present.
func (r *read) markPresent() {
	r.found = 0
	for i := range r.ids {
		if r.states[i] == unreachable {
			continue
		}
		if r.dropHidden(i) > 0 {
			r.states[i] = present
			r.found++
		}
	}
}

// markSubject finishes a read of one subject: it drops the records that the caller may not see, and marks the
// subject as present if it exists. That depends not on its fields but on its own record, which the read fetches
// after them.
func (s *Service) markSubject(ctx context.Context, r *read, req *api.Request) error {
	r.found = 0
	if r.states[0] == unreachable {
		return nil
	}
	r.asked = append(r.asked[:0], 0)
	if err := s.completeSubjects(ctx, r, r, req); err != nil {
		return err
	}
	r.dropHidden(0)
	subject, there := r.subject(0, r.columns-1)
	r.domain = subject.Domain
	switch {
	case r.states[0] == unreachable: // no leader has confirmed that it is missing
	case len(r.secondary.at) > 0:
		r.markSecondaries()
	case there:
		r.states[0] = present
		r.found = 1
	case s.missingState(r, 0) == unreachable:
		return store.ErrMayBeLost
	}
	return nil
}

// missingState returns the state of id i, for which r found nothing visible: absent, or unreachable if its shard may
// have lost it. A tombstone that the caller may see rules out a loss. The last record that r has fetched for each id
// must be its subject record.
func (s *Service) missingState(r *read, i int) idState {
	if !s.store.MayHaveLost(r.slots[i]) || r.erased(i) {
		return absent
	}
	return unreachable
}

// fetchFurther fetches b, a follow-up read for some ids of r. If that fails, it marks b's ids as unreachable,
// because restrictions were not applied to their records. It returns the error instead if b has all ids of r,
// or has reached the limit of its records.
func (r *read) fetchFurther(ctx context.Context, s *Service, b *read, req *api.Request) error {
	b.inheritFrom(r)
	if err := s.computeTokens(b); err != nil {
		return err
	}
	err := s.readShards(ctx, b, req.Level, req.Purpose)
	if err == nil {
		return nil
	}
	if b.records.Cut || len(b.ids) == len(r.ids) {
		return err
	}
	for j := range b.states {
		b.states[j] = unreachable
	}
	return nil
}

// fetchWithoutFields reads the subject records of the ids that have none of the requested fields. Such an id may be
// a secondary pseudonym, or a subject that must appear as {} instead of missing. It reads the fields again too.
// Otherwise a subject created between the two reads would appear as {}, which it never was.
func (s *Service) fetchWithoutFields(ctx context.Context, r *read, req *api.Request) error {
	b := r.second
	b.ids = emptyIDs(b.ids, len(r.ids)-r.found)
	b.asked = b.asked[:0]
	for i, id := range r.ids {
		if r.states[i] == absent {
			b.ids = append(b.ids, id)
			b.asked = append(b.asked, uint16(i))
		}
	}
	if len(b.ids) == 0 {
		return nil
	}
	if err := r.fetchFurther(ctx, s, b, req); err != nil {
		return err
	}
	if err := s.completeSubjects(ctx, r, b, req); err != nil {
		return err
	}
	for j, i := range b.asked {
		if b.states[j] == unreachable {
			r.states[i] = unreachable
			continue
		}
		subject, there := b.subject(j, b.columns-1)
		if !there {
			r.states[i] = s.missingState(b, j)
		} else if !subject.Secondary {
			r.states[i] = late
			if b.dropHidden(j) == 0 {
				r.states[i] = bare
			}
			r.found++
		}
	}
	r.markSecondaries()
	return nil
}

// completeSubjects follows the secondary pseudonyms among the subject records that b has fetched for r, and confirms who is
// missing.
func (s *Service) completeSubjects(ctx context.Context, r, b *read, req *api.Request) error {
	if err := s.readSecondaryTargets(ctx, r, b, req); err != nil {
		return err
	}
	return s.confirmMissing(ctx, r, b, req)
}

// readSecondaryTargets lists in r.secondary the secondary pseudonyms among the subject records of b, and reads the subjects
// to which they point.
func (s *Service) readSecondaryTargets(ctx context.Context, r, b *read, req *api.Request) error {
	r.secondary.begin()
	for j, i := range b.asked {
		if b.states[j] == unreachable {
			continue
		}
		if subject, there := b.subject(j, b.columns-1); there && subject.Secondary {
			r.secondary.add(int(i), b.token(j, b.columns-1), subject.Sealed)
		}
	}
	targets := r.secondaryTargets
	targets.ids = emptyIDs(targets.ids, len(r.secondary.at))[:len(r.secondary.at)]
	if len(targets.ids) == 0 {
		return nil
	}
	var err error
	securemem.Do(func() {
		for j := range targets.ids {
			targets.ids[j], _, err = s.records.OpenPseudonym(*r.secondary.tokens[j], r.secondary.encrypted[j])
			if err != nil {
				return
			}
		}
	})
	if err != nil {
		return err
	}
	return r.fetchFurther(ctx, s, targets, req)
}

// markSecondaries sets the states of the secondary pseudonyms by the records of their targets.
func (r *read) markSecondaries() {
	targets := r.secondaryTargets
	for j, i := range r.secondary.at {
		r.states[i] = targets.targetState(j)
		if r.states[i] == viaSecondary || r.states[i] == bare {
			r.found++
		} else {
			clear(targets.ids[j][:]) // not shown, so it must not count as a canary
		}
	}
}

package subjects

import (
	"context"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/command"
	"cloakroom/node/record"
	"cloakroom/securemem"
)

// finder resolves pseudonyms and sources to their subjects. It decrypts no value.
type finder struct {
	cluster *cluster.Cluster
	records *record.Room
}

// found is the result of looking up a pseudonym.
type found struct {
	// id is the pseudonym under which the subject's records are stored. For an alias, it is the subject's
	// first pseudonym.
	id cloakroom.Pseudonym
	// domain is the domain of the requested pseudonym, which the grant must cover. For an alias, the domain
	// in record does not matter.
	domain cloakroom.Domain
	record command.SubjectRecord // zero if there is no subject
	time   uint64                // of the shard, in unix milliseconds
}

// visibleTo reports whether the subject has a record, and c's grant covers its domain.
func (f *found) visibleTo(c *caller) bool {
	return !f.record.IsZero() && c.grant.Domains.Has(f.domain)
}

// find reads the subject of a pseudonym linearizably, and follows an alias. It checks no rights. waits are
// writes that the read must see.
func (s *finder) find(ctx context.Context, r *rules, waits []cloakroom.Index, id cloakroom.Pseudonym) (found, error) {
	record, at, err := s.subjectRecord(ctx, r, waits, id)
	f := found{id, record.Domain, record, at}
	if err != nil || !record.Alias {
		return f, err
	}
	if f.id, err = openAlias(s.records, id, record.Sealed); err != nil {
		return f, err
	}
	f.record, f.time, err = s.subjectRecord(ctx, r, waits, f.id)
	return f, err
}

// findLiving finds a subject that c wants to change. It treats a subject as not found if it has expired or
// is outside the grant's domains.
func (s *finder) findLiving(ctx context.Context, c *caller, waits []cloakroom.Index, id cloakroom.Pseudonym) (found, error) {
	f, err := s.find(ctx, c.rules, waits, id)
	switch {
	case err != nil:
		return f, err
	case !f.visibleTo(c):
		return f, s.notFoundError(id)
	case f.record.Erased:
		return f, cloakroom.ErrErased
	case expired(f.record.Expiry, f.time):
		return f, s.notFoundError(id)
	}
	return f, nil
}

// openAlias decrypts the record of an alias, and returns the subject's first pseudonym.
func openAlias(records *record.Room, alias cloakroom.Pseudonym, sealed []byte) (id cloakroom.Pseudonym, err error) {
	token, err := records.Token(cloakroom.SubjectField, alias)
	if err != nil {
		return id, err
	}
	securemem.Do(func() { id, _, err = records.OpenPseudonym(token, sealed) })
	return id, err
}

// subjectRecord returns the subject record of id, which is zero if there is none, and the shard's time. It
// checks no rights.
func (s *finder) subjectRecord(ctx context.Context, r *rules, waits []cloakroom.Index, id cloakroom.Pseudonym) (command.SubjectRecord, uint64, error) {
	token, err := s.records.Token(cloakroom.SubjectField, id)
	if err != nil {
		return command.SubjectRecord{}, 0, err
	}
	shard := r.view.ShardOf(s.records.Slot(id))
	var records command.Records
	err = s.cluster.Read(ctx, shard, cloakroom.Linearizable, indexOf(waits, shard), []cloakroom.Token{token}, &records)
	if err != nil || records.At(0) == nil {
		return command.SubjectRecord{}, records.Time, err
	}
	subject, err := command.DecodeSubject(records.At(0))
	return subject, records.Time, err
}

// readPositions reads the records at positions that are sorted by shard, from all shards at the
// same time. It also returns the shards that did not answer.
func (s *finder) readPositions(ctx context.Context, how consistency, at []position) (records command.Records, failed []cloakroom.ShardID) {
	tokens, spans := make([]cloakroom.Token, len(at)), records.Extend(len(at))
	var parts []cluster.Part
	for from, to := 0, 0; from < len(at); from = to {
		shard := at[from].shard
		for ; to < len(at) && at[to].shard == shard; to++ {
			tokens[to] = at[to].token
		}
		wait := indexOf(how.waits, shard)
		parts = append(parts, cluster.Part{Shard: shard, Index: wait.Index, Generation: wait.Generation, Tokens: tokens[from:to], Spans: spans[from:to]})
	}
	s.cluster.ReadParts(ctx, how.level, parts, &records)
	for i := range parts {
		if parts[i].Err != nil {
			failed = append(failed, parts[i].Shard)
		}
	}
	return records, failed
}

package subjects

import (
	"context"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/command"
	"cloakroom/node/record"
	"cloakroom/securemem"
)

// finder follows pseudonyms and sources to their subjects. It opens no value.
type finder struct {
	cluster *cluster.Cluster
	records *record.Room
}

// found is a subject as one of its pseudonyms leads to it.
type found struct {
	// id is the pseudonym that the subject's records are kept under: the one
	// asked for or, if that is an alias, the one the subject was made with.
	id cloakroom.Pseudonym
	// domain is that of the pseudonym asked for. A grant has to cover it; the
	// domain of the record decides nothing for a caller who came by an alias.
	domain cloakroom.Domain
	record command.SubjectRecord // the subject's own; zero: there is none
	time   uint64                // of the shard, in unix milliseconds
}

// mayKnow says whether there is anything at all for a caller with these rights.
func (f *found) mayKnow(c *caller) bool {
	return !f.record.IsZero() && c.grant.Domains.Has(f.domain)
}

// find reads the subject that a pseudonym stands for, as it is now. It says
// nothing about rights. waits are writes that it must have seen.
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

// findLiving finds a subject that a caller wants to change. One that the grant's domains
// do not cover, or that has expired, is not there.
func (s *finder) findLiving(ctx context.Context, c *caller, waits []cloakroom.Index, id cloakroom.Pseudonym) (found, error) {
	f, err := s.find(ctx, c.rules, waits, id)
	switch {
	case err != nil:
		return f, err
	case !f.mayKnow(c):
		return f, s.unknown(id)
	case f.record.Erased:
		return f, cloakroom.ErrErased
	case expired(f.record.Expiry, f.time):
		return f, s.unknown(id)
	}
	return f, nil
}

// openAlias opens what stands under the token of an alias: the pseudonym that
// the subject was made with.
func openAlias(records *record.Room, alias cloakroom.Pseudonym, sealed []byte) (id cloakroom.Pseudonym, err error) {
	token, err := records.Token(cloakroom.SubjectField, alias)
	if err != nil {
		return id, err
	}
	securemem.Do(func() { id, _, err = records.OpenPseudonym(token, sealed) })
	return id, err
}

// subjectRecord reads the subject record of id, the zero record if there is
// none, and the shard's time. It says nothing about rights.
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
func (s *finder) readPositions(ctx context.Context, how sight, at []position) (records command.Records, failed []cloakroom.ShardID) {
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

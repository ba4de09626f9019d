package store

import (
	"context"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/dates"
	"cloakroom/node/internal/access"
	"cloakroom/node/record"
	"cloakroom/securemem"
)

// Subject is the result of looking up a pseudonym.
type Subject struct {
	// ID is the pseudonym under which the subject's records are stored. For a secondary pseudonym, it is the subject's
	// first pseudonym.
	ID cloakroom.Pseudonym
	// Domain is the domain of the requested pseudonym, which the grant must cover. For a secondary pseudonym, the domain
	// in record does not matter.
	Domain cloakroom.Domain
	Record command.SubjectRecord // zero if there is no subject
	Time   uint64                // shard time, in unix milliseconds
}

// VisibleTo reports whether the subject has a record, and c's grant covers its domain.
func (f *Subject) VisibleTo(c *access.Caller) bool {
	return !f.Record.IsZero() && c.Grant.Domains.Has(f.Domain)
}

// Find reads the subject of a pseudonym linearizably, and follows a secondary pseudonym. It checks no rights. waits are
// writes that the read must see.
func (s *Store) Find(ctx context.Context, r *access.Rules, waits []cloakroom.Index, id cloakroom.Pseudonym) (Subject, error) {
	record, at, err := s.subjectRecord(ctx, r, waits, id)
	f := Subject{id, record.Domain, record, at}
	if err != nil || !record.Secondary {
		return f, err
	}
	if f.ID, err = openSecondary(s.Records, id, record.Sealed); err != nil {
		return f, err
	}
	f.Record, f.Time, err = s.subjectRecord(ctx, r, waits, f.ID)
	return f, err
}

// FindLiving finds a subject that c wants to change. It treats a subject as not found if it has expired or
// is outside the grant's domains.
func (s *Store) FindLiving(ctx context.Context, c *access.Caller, waits []cloakroom.Index, id cloakroom.Pseudonym) (Subject, error) {
	f, err := s.Find(ctx, c.Rules, waits, id)
	switch {
	case err != nil:
		return f, err
	case !f.VisibleTo(c):
		return f, s.NotFoundError(id)
	case f.Record.Erased, s.AwaitsErasure(f.ID):
		return f, cloakroom.ErrErased
	case dates.Passed(f.Record.Expiry, f.Time):
		return f, s.NotFoundError(id)
	}
	return f, nil
}

// openSecondary decrypts the record of a secondary pseudonym, and returns the subject's first pseudonym.
func openSecondary(records *record.Codec, secondary cloakroom.Pseudonym, encrypted []byte) (id cloakroom.Pseudonym, err error) {
	token, err := records.Token(cloakroom.SubjectField, secondary)
	if err != nil {
		return id, err
	}
	securemem.Do(func() { id, _, err = records.OpenPseudonym(token, encrypted) })
	return id, err
}

// subjectRecord returns the subject record of id, which is zero if there is none, and the shard's time. It
// checks no rights.
func (s *Store) subjectRecord(ctx context.Context, r *access.Rules, waits []cloakroom.Index, id cloakroom.Pseudonym) (command.SubjectRecord, uint64, error) {
	token, err := s.Records.Token(cloakroom.SubjectField, id)
	if err != nil {
		return command.SubjectRecord{}, 0, err
	}
	shard := r.View.ShardOf(s.Records.Slot(id))
	var records command.Records
	err = s.Cluster.Read(ctx, shard, cloakroom.Linearizable, IndexOf(waits, shard), []cloakroom.RecordToken{token}, &records)
	if err != nil || records.At(0) == nil {
		return command.SubjectRecord{}, records.Time, err
	}
	subject, err := command.DecodeSubject(records.At(0))
	return subject, records.Time, err
}

// FindToken is [Store.Find] for the record token of a pseudonym.
func (s *Store) FindToken(ctx context.Context, token cloakroom.RecordToken) (Subject, error) {
	id, err := s.Records.IDOf(cloakroom.SubjectField, token)
	if err != nil {
		return Subject{}, err
	}
	return s.Find(ctx, s.Access.Rules(), nil, id)
}

// PseudonymWhere returns the first of a person's pseudonyms whose domain is wanted. It finds none for somebody who is erased.
func (s *Store) PseudonymWhere(ctx context.Context, person *Subject, wanted func(cloakroom.Domain) bool) (id cloakroom.Pseudonym, has bool, err error) {
	if person.Record.IsZero() || person.Record.Erased {
		return id, false, nil
	}
	if wanted(person.Record.Domain) {
		return person.ID, true, nil
	}
	for _, token := range person.Record.Links.Secondaries() {
		secondary, err := s.FindToken(ctx, token)
		if err != nil {
			return id, false, err
		}
		if secondary.ID == person.ID && wanted(secondary.Domain) {
			id, err = s.Records.IDOf(cloakroom.SubjectField, token)
			return id, err == nil, err
		}
	}
	return id, false, nil
}

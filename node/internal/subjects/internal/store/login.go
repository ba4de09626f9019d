package store

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/securemem"
)

// A cluster that keeps people only in memory records the link from each source to its person in the directory. The
// shard decides while it knows the source. Otherwise the link gives the login its pseudonym again.

// PlaceholderExpiry is the expiry of the subject without values that stands for a lost person until their login has
// stored the values again. It has long passed, so nobody else sees that subject, and the sweeper removes it.
const PlaceholderExpiry = 1

// SourceLink returns the link from the handle of a source to the person with the first pseudonym id.
func (s *Store) SourceLink(handle cloakroom.RecordToken, issuer []byte, id cloakroom.Pseudonym,
	domain cloakroom.Domain) (directory.Login, error) {
	link, err := s.linkTo(id, handle, domain)
	securemem.Do(func() {
		tag := s.Records.IssuerTag(id, issuer)
		link.Issuer = binary.BigEndian.Uint64(tag[:])
	})
	return link, err
}

// SecondaryLink returns the link from a secondary pseudonym to the person with the first pseudonym id.
func (s *Store) SecondaryLink(secondary, id cloakroom.Pseudonym, domain cloakroom.Domain) (directory.Login, error) {
	token, err := s.Records.Token(cloakroom.SubjectField, secondary)
	if err != nil {
		return directory.Login{}, err
	}
	return s.linkTo(id, token, domain)
}

func (s *Store) linkTo(id cloakroom.Pseudonym, key cloakroom.RecordToken,
	domain cloakroom.Domain) (directory.Login, error) {
	person, err := s.Records.Token(cloakroom.SubjectField, id)
	shard := s.Cluster.Directory().ShardOf(s.Records.Slot(id))
	return directory.Login{Key: directory.ID(key), Person: directory.ID(person), Domain: domain, Shard: shard}, err
}

// IsLinked reports whether the directory links key to the person with that record token.
func (s *Store) IsLinked(key, person cloakroom.RecordToken) bool {
	link, found := s.Cluster.Login(key)
	return found && link.Person == directory.ID(person)
}

// KeepLinks records the links that the directory lacks. The shards have them already, so a failure is
// [cloakroom.ErrOutcomeUnknown], and a repeated call completes the write.
func (s *Store) KeepLinks(ctx context.Context, links ...directory.Login) error {
	links = slices.DeleteFunc(links, func(l directory.Login) bool {
		return s.IsLinked(cloakroom.RecordToken(l.Key), cloakroom.RecordToken(l.Person))
	})
	for some := range slices.Chunk(links, directory.MaxLogins) {
		if err := s.Cluster.SetLogins(ctx, directory.SetLogins{Put: some}); err != nil {
			return fmt.Errorf("%w: the login is stored, but not yet its link on disk: %v", cloakroom.ErrOutcomeUnknown, err)
		}
	}
	return nil
}

// LinkedPerson returns the person to whom the directory links a handle that no shard knows, and reports whether there is
// one. Their record is zero if they are lost.
func (s *Store) LinkedPerson(ctx context.Context, handle cloakroom.RecordToken) (_ Subject, linked bool, _ error) {
	link, found := s.Cluster.Login(handle)
	if !found {
		return Subject{}, false, nil
	}
	person, err := s.FindToken(ctx, cloakroom.RecordToken(link.Person))
	if err != nil {
		return Subject{}, false, err
	}
	if person.Record.IsZero() {
		person.Domain = link.Domain
	}
	// The directory hears of an erasure or a replaced source only after the shard.
	ended := person.Record.Erased || person.Record.SignUp&command.SourcesTaken != 0
	return person, !ended, nil
}

// LostSecondary returns the pseudonym that a person had in a further domain before it was lost, if there is one and it
// is still free. id is their first pseudonym.
func (s *Store) LostSecondary(ctx context.Context, id cloakroom.Pseudonym,
	domain cloakroom.Domain) (_ cloakroom.Pseudonym, found bool, _ error) {
	person, err := s.Records.Token(cloakroom.SubjectField, id)
	if err != nil {
		return cloakroom.Pseudonym{}, false, err
	}
	for _, link := range s.Cluster.LoginsOf(person) {
		if link.Issuer == 0 && link.Domain == domain {
			secondary, err := s.FindToken(ctx, cloakroom.RecordToken(link.Key))
			return secondary.ID, err == nil && secondary.Record.IsZero(), err
		}
	}
	return cloakroom.Pseudonym{}, false, nil
}

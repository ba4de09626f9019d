package subjects

import (
	"context"
	"errors"
	"io"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/node/record"
	"cloakroom/securemem"
)

var errReplacementLost = cloakroom.Because(cloakroom.ErrConflict,
	"this login has replaced another, and a crash has lost that change: repeat 'cloakroom sources replace'")

// relink makes a source that no shard knows lead to its person again, if the directory has the link. It stores no
// value. It reports whether the caller must look the source up again.
func (s *Service) relink(ctx context.Context, source *api.Source, handle cloakroom.RecordToken) (again bool, _ error) {
	person, linked, err := s.store.LinkedPerson(ctx, handle)
	if err != nil || !linked {
		return false, err
	}
	now, err := s.store.Follow(ctx, store.Linearizable, handle)
	switch {
	case err != nil, now.Known, now.AwaitsErasure:
	case person.Record.IsZero():
		err = s.putPlaceholder(ctx, &person, &now, source)
	default:
		err = s.tieTo(ctx, &tie{req: &api.WriteRequest{}, source: source, handle: handle}, &person, &now)
	}
	switch {
	case store.Retryable(err), errors.Is(err, cloakroom.ErrNotFound): // another login was faster, or the sweeper
		return true, nil
	case errors.Is(err, errHasIssuer):
		return false, errReplacementLost
	}
	return true, err
}

// putPlaceholder stores a subject without values for a lost person. It binds the source's handle if that lies in the
// person's slot, and otherwise the second handle of a tie, to which the next look-up forwards the source.
func (s *Service) putPlaceholder(ctx context.Context, person *store.Subject, now *store.SourcePath,
	source *api.Source) (err error) {
	rules := s.access.Rules()
	c := command.Command{
		Kind:        command.Bind,
		Flags:       command.CreateOnly,
		Domain:      person.Domain,
		Expiry:      store.PlaceholderExpiry,
		SchemaEpoch: rules.View.Schema.Epoch,
	}
	if c.Subject, err = s.records.Token(cloakroom.SubjectField, person.ID); err != nil {
		return err
	}
	if _, err := io.ReadFull(s.random, c.Version[:]); err != nil {
		return err
	}
	handle := now.Handle
	ref := record.Reference{ID: person.ID, Domain: person.Domain}
	securemem.Do(func() { ref.Issuer = s.records.IssuerTag(person.ID, source.Issuer) })
	if slot := s.records.Slot(person.ID); slot != s.records.HandleSlot(handle) || now.Forward != nil {
		drawn, err := s.records.Draw(slot, s.random)
		if err != nil {
			return err
		}
		handle = cloakroom.RecordToken(drawn)
		ref.From = now.Handle
		ref.Root = cloakroom.RecordToken(person.ID)
	}
	result, _, err := s.proposeReference(ctx, c, handle, ref)
	if result.Code == command.StaleSchema {
		s.access.AwaitSchema(ctx, rules)
	}
	return err // any refusal means that something has changed, which the next look-up shows
}

// keepTie records in the directory that the source of t leads to person.
func (s *Service) keepTie(ctx context.Context, t *tie, person *store.Subject) error {
	if !s.cluster.Directory().KeepsLogins() {
		return nil
	}
	link, err := s.store.SourceLink(t.handle, t.source.Issuer, person.ID, person.Record.Domain)
	if err != nil {
		return err
	}
	return s.store.KeepLinks(ctx, link)
}

// checkNotLinked refuses to tie the source of a lost person to somebody else. A replacement, which a second person has
// approved, may take it.
func (s *Service) checkNotLinked(ctx context.Context, t *tie, id cloakroom.Pseudonym) error {
	if t.options.Replace {
		return nil
	}
	owner, linked, err := s.store.LinkedPerson(ctx, t.handle)
	if linked && owner.ID != id {
		t.owners = append(t.owners, owner.ID)
		return errSourceTaken
	}
	return err
}

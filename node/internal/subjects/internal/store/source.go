package store

import (
	"context"
	"fmt"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/dates"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/policy"
	"cloakroom/node/record"
	"cloakroom/securemem"
)

// A source leads to its person through a handle. If the person was created by that
// source, the handle lies in the person's shard. If the source was tied later, its handle
// is forwarded to a second, random handle that lies there.

// SourcePath is the result of looking up a source: its handle, and the second handle if the first is forwarded.
type SourcePath struct {
	record.Reference // the reference to the person, if Known
	Known            bool
	AwaitsErasure    bool // the reference leads to a person who awaits erasure, so the source is not Known
	Handle           cloakroom.RecordToken
	Slot             cloakroom.Slot // selects the shard of the second handle, or of Handle if there is no forward
	Forward          []byte         // the encrypted forward under Handle, if there is one
}

// DeadEnd reports whether the handle is forwarded to a person who is gone. That never
// changes, because the second handle is random and was bound before the forward.
func (t *SourcePath) DeadEnd() bool { return !t.Known && !t.AwaitsErasure && t.Forward != nil }

// MayBeLost reports whether the lookup relied on a shard with a loss of data that no operator has accepted yet.
func (s *Store) MayBeLost(t *SourcePath) bool {
	return s.MayHaveLost(t.Slot) || !t.Known && s.MayHaveLost(s.Records.HandleSlot(t.Handle))
}

func (s *Store) HandleOf(source *api.Source) (handle cloakroom.RecordToken) {
	securemem.Do(func() { handle = s.Records.Handle(source.Issuer, source.Subject) })
	return handle
}

// Follow finds the person of a handle. It checks no rights.
func (s *Store) Follow(ctx context.Context, how ReadOptions, handle cloakroom.RecordToken) (SourcePath, error) {
	t := SourcePath{Handle: handle, Slot: s.Records.HandleSlot(handle)}
	records, err := s.ReadSlot(ctx, how, t.Slot, handle)
	if err != nil || records.At(0) == nil {
		return t, err
	}
	first, err := s.openReference(handle, records.At(0))
	if err != nil || !command.IsForward(records.At(0)) {
		t.Reference, t.Known = first, err == nil
		t.Root = handle
		s.hideScheduled(&t)
		return t, err
	}
	second := cloakroom.RecordToken(first.ID)
	t.Forward, _ = command.DecodeHandle(records.At(0)) // openReference has checked it
	t.Slot = s.Records.HandleSlot(second)
	records, err = s.ReadSlot(ctx, how, t.Slot, second)
	if err == nil && records.At(0) == nil && how.Level != Linearizable.Level { // that replica may be behind
		records, err = s.ReadSlot(ctx, Linearizable, t.Slot, second)
	}
	if err != nil || records.At(0) == nil {
		return t, err
	}
	t.Reference, err = s.openReference(second, records.At(0))
	t.Known = err == nil
	s.hideScheduled(&t)
	return t, err
}

// PseudonymIn returns the pseudonym that the person of t has in a domain, if any. The person may await erasure.
func (s *Store) PseudonymIn(ctx context.Context, how ReadOptions, t *SourcePath, domain cloakroom.Domain) (id cloakroom.Pseudonym, has bool, err error) {
	found := t.Known || t.AwaitsErasure
	if !found || t.Domain == domain {
		return t.ID, found, nil
	}
	further := s.Records.DomainHandle(t.Root, domain)
	records, err := s.ReadSlot(ctx, how, t.Slot, further)
	if err != nil || records.At(0) == nil {
		return id, false, err
	}
	ref, err := s.openReference(further, records.At(0))
	return ref.ID, err == nil, err
}

// PersonState is the stored state of a person.
type PersonState struct {
	Lives         bool // neither erased nor expired
	IsPlaceholder bool // see [PlaceholderExpiry]
	Version       cloakroom.Version
	KeyTag        command.KeyTag // of the last write
	Expiry        uint32
	Has           policy.Fields    // the requested fields for which the person has a value
	Records       *command.Records // the subject's, then those of these fields
}

// StateOf reads the subject record and the given fields of the person of t.
func (s *Store) StateOf(ctx context.Context, how ReadOptions, t *SourcePath, fields ...cloakroom.FieldNumber) (now PersonState, err error) {
	tokens := make([]cloakroom.RecordToken, 1+len(fields))
	for i, number := range append([]cloakroom.FieldNumber{cloakroom.SubjectField}, fields...) {
		if tokens[i], err = s.Records.Token(number, t.ID); err != nil {
			return now, err
		}
	}
	records, err := s.ReadSlot(ctx, how, t.Slot, tokens...)
	if err != nil || records.At(0) == nil {
		return now, err
	}
	subject, err := command.DecodeSubject(records.At(0))
	now.IsPlaceholder = subject.Expiry == PlaceholderExpiry
	if err != nil || subject.Erased || dates.Passed(subject.Expiry, records.Time) {
		return now, err
	}
	now.Lives, now.Version, now.Expiry = true, subject.Version, subject.Expiry
	now.KeyTag = subject.KeyTag
	if subject.Held {
		now.Has = policy.AllFields() // a login then adds no value, so the legal hold does not make it fail
	}
	now.Records = records
	for i, number := range fields {
		if _, lives := s.Access.Rules().ByNumber[number].LiveHeader(records.At(1+i), records.Time); lives {
			now.Has.Add(number)
		}
	}
	return now, nil
}

// openReference decodes and decrypts the record that is stored under a handle.
func (s *Store) openReference(handle cloakroom.RecordToken, stored []byte) (ref record.Reference, err error) {
	encrypted, err := command.DecodeHandle(stored)
	if err != nil {
		return ref, fmt.Errorf("read handle: %v", err) // not the caller's fault
	}
	securemem.Do(func() { ref, err = s.Records.OpenReference(handle, encrypted) })
	return ref, err
}

// SourceReference is a reference to a person's first pseudonym, with the handle that it lies under.
type SourceReference struct {
	record.Reference
	Handle cloakroom.RecordToken
}

// ReferencesOf returns one reference for each source of a person.
func (s *Store) ReferencesOf(ctx context.Context, person *Subject) (refs []SourceReference, err error) {
	var handles []cloakroom.RecordToken
	for i := range person.Record.Links.Len() {
		if kind, token := person.Record.Links.At(i); kind == command.Handle {
			handles = append(handles, token)
		}
	}
	if len(handles) == 0 {
		return nil, nil
	}
	records, err := s.ReadSlot(ctx, Linearizable, s.Records.Slot(person.ID), handles...)
	for i := 0; err == nil && i < len(handles); i++ {
		if records.At(i) == nil {
			continue // the person has gone since
		}
		var ref record.Reference
		if ref, err = s.openReference(handles[i], records.At(i)); ref.ID == person.ID {
			refs = append(refs, SourceReference{ref, handles[i]})
		}
	}
	return refs, err
}

// SourcesOf is like [Store.ReferencesOf], but has only the sources that lead to the person, each with the source's own handle.
func (s *Store) SourcesOf(ctx context.Context, person *Subject) (sources []SourceReference, _ error) {
	refs, err := s.ReferencesOf(ctx, person)
	if err != nil {
		return nil, err
	}
	for _, ref := range refs {
		if ref.Tied() {
			t, err := s.Follow(ctx, Linearizable, ref.From)
			if err != nil {
				return nil, err
			}
			if (t.Known || t.AwaitsErasure) && (t.ID != person.ID || t.Forward == nil) {
				continue // the source now leads to another person, or is listed under its own reference
			}
			ref.Handle = ref.From
		}
		sources = append(sources, ref)
	}
	return sources, nil
}

// Unforward removes the forward of a path that is a dead end.
func (s *Store) Unforward(ctx context.Context, t *SourcePath) error {
	_, _, err := s.ProposeOne(ctx, s.Records.HandleSlot(t.Handle), command.Command{
		Kind: command.Unforward, Links: []command.Link{{Kind: command.Handle, Token: t.Handle, Record: t.Forward}}})
	return err // the result does not matter: not-found means that the forward is already gone
}

// RemoveDeadForward removes the forward under a handle if it is a dead end, unless its person may be lost.
func (s *Store) RemoveDeadForward(ctx context.Context, handle cloakroom.RecordToken) error {
	t, err := s.Follow(ctx, ReadOptions{}, handle)
	if err != nil || !t.DeadEnd() || s.MayHaveLost(t.Slot) {
		return err
	}
	return s.Unforward(ctx, &t)
}

// EncryptLink encrypts the given reference for l.Token, appends the record to memory, and points l.Record at it.
func (s *Store) EncryptLink(l *command.Link, to record.Reference, memory []byte) ([]byte, error) {
	from := len(memory)
	memory, err := s.Records.SealReference(memory, l.Token, to)
	l.Record = memory[from:len(memory):len(memory)]
	return memory, err
}

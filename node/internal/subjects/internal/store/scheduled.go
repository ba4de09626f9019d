package store

import (
	"context"
	"crypto/rand"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
)

// A scheduled erasure is a flag in the directory, and the person's records stay in their shard. The version of the
// subject keeps the two consistent. Whoever removes something from such a person reads the version, then checks the
// flag in a valid view, and then sends a command that expects that version. A cancellation lifts the flag, waits for
// all views, and then changes the version. So nothing is removed after a cancellation was confirmed.

// Cancellation is the result of cancelling one person's scheduled erasure.
type Cancellation struct {
	Lifted       []directory.Flag // the scheduled erasure and its blocks; empty if there was none
	ValueTaken   bool             // another person has taken over a unique value, which this person now lacks
	SourcesTaken bool             // another person has taken over a source, and this person now has none
	Err          error            // [cloakroom.ErrErased] if the person is erased already
}

// ScheduledErasure returns the scheduled erasure of the person with that first pseudonym, or nil.
func (s *Store) ScheduledErasure(view *directory.View, id cloakroom.Pseudonym) *directory.Flag {
	if view.Flags.Count(directory.ScheduledErasure) == 0 {
		return nil
	}
	token, _ := s.Records.Token(cloakroom.SubjectField, id) // if this fails, so does every read and write of the person
	return view.Flags.Get(s.Records.Slot(id), token, directory.ScheduledErasure)
}

// AwaitsErasure reports whether the newest view has a scheduled erasure for the person with that first pseudonym.
func (s *Store) AwaitsErasure(id cloakroom.Pseudonym) bool {
	return s.ScheduledErasure(s.Cluster.Directory(), id) != nil
}

// NewRelease returns a command that gives a subject a new version, and releases nothing yet.
func NewRelease(subject cloakroom.RecordToken) command.Command {
	c := command.Command{Kind: command.Release, Subject: subject}
	_, _ = rand.Read(c.Version[:]) // never fails
	return c
}

// Release takes something from a person who awaits erasure: the field with the given record token, or else all
// sources. It returns [ErrChanged] if the erasure was cancelled or the person has changed since version was read.
func (s *Store) Release(ctx context.Context, id cloakroom.Pseudonym, version cloakroom.Version, field *cloakroom.RecordToken) error {
	rules := s.Access.Rules()
	if err := s.Access.CheckView(rules, 0); err != nil {
		return err
	}
	if s.ScheduledErasure(rules.View, id) == nil {
		return ErrChanged
	}
	return s.ReleaseNow(ctx, id, version, field)
}

// ReleaseNow removes a field or all sources like [Store.Release], but does not check that the person awaits erasure.
func (s *Store) ReleaseNow(ctx context.Context, id cloakroom.Pseudonym, version cloakroom.Version, field *cloakroom.RecordToken) error {
	subject, err := s.Records.Token(cloakroom.SubjectField, id)
	if err != nil {
		return err
	}
	c := NewRelease(subject)
	c.Flags, c.Expected, c.Value = command.HasExpected, version, command.ReleaseHandles
	if field != nil {
		c.Fields, c.Value = []command.Field{{Token: *field}}, 0
	}
	result, _, err := s.ProposeOne(ctx, s.Records.Slot(id), c)
	switch {
	case err != nil, result.Code == command.Done:
		return err
	case result.Code == command.Held:
		return cloakroom.ErrHeld
	}
	return ErrChanged
}

// hideScheduled makes a source unknown if its person awaits erasure.
func (s *Store) hideScheduled(t *SourcePath) {
	if t.Known && s.AwaitsErasure(t.ID) {
		t.Known, t.AwaitsErasure = false, true
	}
}

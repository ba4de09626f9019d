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
//
// Only staff cancel the erasure of a person who has lost a value. The directory decides between a taker and any other
// cancellation: the taker marks the flag before it removes the value, and the cancellation lifts only an unchanged flag.

// ErrMarked refuses to cancel the erasure of a person who has lost a unique value or a login.
var ErrMarked = cloakroom.Because(cloakroom.ErrConflict,
	"somebody else has taken a unique value or a login of this person, so only a token with the action rights "+
		"can cancel the erasure: use 'cloakroom erase --cancel'")

// Marked reports whether a person has lost a unique value or a login. erasure is their scheduled erasure, or nil. It
// keeps the mark when a shard is lost, or restored from an older backup.
func Marked(record *command.SubjectRecord, erasure *directory.Flag) bool {
	if erasure != nil && (erasure.Taken || erasure.OfPair()) {
		return true
	}
	return record.SignUp&(command.ValueTaken|command.SourcesTaken) != 0
}

// Cancellation is the result of cancelling one person's scheduled erasure.
type Cancellation struct {
	Lifted       []directory.Flag // the scheduled erasure and its blocks; empty if there was none
	ValueTaken   bool             // another person has taken over a unique value, which this person now lacks
	SourcesTaken bool             // another person has taken over a source, and this person now has none
	Err          error            // [cloakroom.ErrErased] if the person is erased already, or a refusal such as [ErrMarked]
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

// Release takes the field with the given record token from a person who awaits erasure.
// It returns [ErrChanged] if the erasure was cancelled or the person has changed since version was read.
func (s *Store) Release(ctx context.Context, id cloakroom.Pseudonym, version cloakroom.Version, field *cloakroom.RecordToken) error {
	rules := s.Access.Rules()
	if err := s.Access.CheckView(rules, 0); err != nil {
		return err
	}
	erasure := s.ScheduledErasure(rules.View, id)
	if erasure == nil {
		return ErrChanged
	}
	if !erasure.Taken && rules.View.Features().OwnErasures() {
		if err := s.markErasure(ctx, *erasure); err != nil {
			return err
		}
	}
	return s.ReleaseNow(ctx, id, version, field)
}

// ReleaseNow removes a field like [Store.Release], or all sources if field is nil. It does not check that the person awaits erasure.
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

// markErasure sets [directory.Flag.Taken] in a scheduled erasure.
func (s *Store) markErasure(ctx context.Context, erasure directory.Flag) error {
	marked := erasure
	marked.Taken = true
	_, err := s.SwapFlags(ctx, []directory.Flag{erasure}, []directory.Flag{marked})
	return err
}

// SwapFlags lifts and places flags, and returns the epoch of a view with that change. If a flag to lift has changed, it
// only waits for a view that shows this, and returns [ErrChanged].
func (s *Store) SwapFlags(ctx context.Context, lift, place []directory.Flag) (epoch uint64, err error) {
	change := directory.SetFlags{Lift: lift, Place: place, IfUnchanged: true}
	result, err := s.Cluster.ProposeDirectory(ctx, &directory.Command{SetFlags: &change})
	if err != nil {
		return 0, err
	}
	if result.Code != directory.Conflict {
		return result.Epoch, result.Err()
	}
	if err := s.Cluster.SettleView(ctx, result.Epoch); err != nil {
		return 0, err
	}
	return 0, ErrChanged
}

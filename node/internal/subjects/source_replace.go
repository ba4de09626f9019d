package subjects

import (
	"context"
	"fmt"
	"slices"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/node/internal/approval"
	"cloakroom/node/internal/subjects/internal/access"
	"cloakroom/node/internal/subjects/internal/flags"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/node/internal/subjects/internal/takeback"
	"cloakroom/node/record"
	"cloakroom/securemem"
)

var (
	errOtherSources = cloakroom.Because(cloakroom.ErrConflict, "the source belongs to another person, who has further sources")
	errNotNamed     = cloakroom.Because(cloakroom.ErrConflict,
		"the source belongs to another person, who would lose their login in every application: if that is right, --take-from must name exactly that person")
	errConcurrentTie = cloakroom.Because(cloakroom.ErrConflict, "another call has tied the person meanwhile: repeat this one, and tie their sources of other issuers again")
	errNothingToTake = cloakroom.Because(cloakroom.ErrConflict,
		"the source belongs to nobody, so there is nothing to take: check the subject. After a cancelled erasure, 'cloakroom erase --cancel --take-back' needs none")
	errUnclaimed = cloakroom.Because(cloakroom.ErrConflict, "the person is provisional")
)

// clearForTie removes what would make a tie conflict. It takes the old source of the issuer from the person, and the new source
// from any other person whom a login has created for it. It checks both people and the approval before it changes either.
func (s *Service) clearForTie(ctx context.Context, t *tie) error {
	person, err := s.store.FindLiving(ctx, t.req.Caller.(*access.Caller), nil, t.id)
	if err != nil {
		return err
	}
	now, err := s.store.Follow(ctx, store.Linearizable, t.handle)
	if err != nil {
		return err
	}
	t.noteOwner(&now, person.ID)
	t.action = s.replacement(t, person.ID, now.Handle)
	switch {
	case now.Known && now.ID == person.ID:
		return nil
	case s.store.MayBeLost(&now):
		return store.ErrMayBeLost
	case person.Record.Held:
		return cloakroom.ErrHeld
	case person.Record.IsProvisional():
		return errUnclaimed
	}
	other, holderErr := s.holderOf(ctx, t, &now)
	kept, hasOld, err := s.otherSources(ctx, t, &person)
	// A block is checked after these reads, and is reported before their errors.
	if err := s.flags.CheckNotBlocked(&now); err != nil {
		return err
	}
	if holderErr != nil {
		return holderErr
	}
	if err != nil {
		return err
	}
	if err := approval.Require(ctx, s.cluster, s.cluster.LatestNow(), t.action); err != nil {
		return err
	}
	if other != nil {
		if err := s.carryFlags(ctx, t, &person, other); err != nil {
			return err
		}
		entry := *t.entry
		entry.Action, entry.Subjects = "source-takeover", []cloakroom.Pseudonym{other.ID}
		defer clear(entry.Subjects)
		if err := s.gate.Intent(ctx, &entry); err != nil {
			return err
		}
		if err := s.gate.Finish(&entry, s.store.ReleaseNow(ctx, other.ID, other.Record.Version, nil)); err != nil {
			return err
		}
		t.bound = true
	}
	if !hasOld {
		return nil
	}
	// Release all handles, because the handles of further domains may be derived from that of the old source.
	if err := s.store.ReleaseNow(ctx, person.ID, person.Record.Version, nil); err != nil {
		return err
	}
	t.bound = true
	t.kept = append(t.kept, kept...)
	return nil
}

// carryFlags gives the person the restrictions and objections of the other, who is about to lose the source. It comes before
// that loss, because a repeated call no longer finds the other by the source.
func (s *Service) carryFlags(ctx context.Context, t *tie, person, other *store.Subject) error {
	first, err := s.flags.Locate(*person)
	if err != nil {
		return err
	}
	second, err := s.flags.Locate(*other)
	if err != nil {
		return err
	}
	found := s.mover().Consult(&first, takeback.Others{Successors: []flags.Person{second}})
	t.secondErased = found.SecondErased()
	for some := range slices.Chunk(found.Carry[second.Token], directory.MaxFlagChanges) {
		t.bound = true
		if err := s.flags.Apply(ctx, &first, directory.SetFlags{Place: some}); err != nil {
			return err
		}
	}
	return nil
}

// secondErased reports, after a replacement, whether the person in TakeFrom is erased or awaits erasure. If the call repeats
// an earlier one, it reads that person, and leaves the warning out if it cannot.
func (s *Service) secondErased(ctx context.Context, t *tie) bool {
	if t.secondErased || t.req.TakeFrom == (cloakroom.Pseudonym{}) {
		return t.secondErased
	}
	ctx, cancel := context.WithTimeout(ctx, store.CleanupTimeout)
	defer cancel()
	second, err := s.flags.ByID(ctx, t.req.TakeFrom)
	if err != nil || !second.VisibleTo(t.req.Caller.(*access.Caller)) {
		return false
	}
	first, err := s.flags.ByID(ctx, t.id)
	if err != nil {
		return false
	}
	found := s.mover().Consult(&first, takeback.Others{Successors: []flags.Person{second}})
	return found.SecondErased()
}

// replacement returns what a second person approves: that the source with that handle leads to the person id.
func (s *Service) replacement(t *tie, id cloakroom.Pseudonym, handle cloakroom.RecordToken) approval.Action {
	var issuer record.IssuerTag
	securemem.Do(func() { issuer = s.records.IssuerTag(id, t.source.Issuer) })
	// The handle is a keyed hash, so the digest lets nobody test guesses at the source.
	content := securemem.SHA256(slices.Concat(id[:], handle[:]))
	return approval.Action{
		Kind:    "replace-source",
		By:      t.entry.Principal,
		Content: content,
		Description: fmt.Sprintf("Give one person's accounts to another login. The fingerprint of person and login is %.8x.\n"+
			"If that login has a second person by then, --take-from can take it from them.", content),
		Target: directory.Target{Logins: []directory.Digest{loginDigest(id, issuer)}},
	}
}

// holderOf returns the person who has the source now, or nil. That must be the person named in TakeFrom, with no other source.
func (s *Service) holderOf(ctx context.Context, t *tie, now *store.SourcePath) (other *store.Subject, _ error) {
	c := t.req.Caller.(*access.Caller)
	if !now.Known && !now.AwaitsErasure {
		if t.req.TakeFrom == (cloakroom.Pseudonym{}) {
			return other, nil
		}
		named, err := s.store.Find(ctx, c.Rules, nil, t.req.TakeFrom)
		if err == nil && (!named.VisibleTo(c) || named.Record.SignUp&command.SourcesTaken == 0) { // otherwise an earlier call has taken it
			err = errNothingToTake
		}
		return other, err
	}
	person, err := s.store.Find(ctx, c.Rules, nil, now.ID)
	if err != nil {
		return nil, err
	}
	if !person.VisibleTo(c) {
		return nil, errSourceTaken
	}
	named, err := s.store.Find(ctx, c.Rules, nil, t.req.TakeFrom)
	if err != nil {
		return nil, err
	}
	if !named.VisibleTo(c) || named.ID != person.ID {
		return nil, errNotNamed
	}
	refs, err := s.store.ReferencesOf(ctx, &person)
	if len(refs) > 1 {
		return nil, errOtherSources
	}
	return &person, err
}

// otherSources returns a person's references of other issuers, and reports whether there is one of the tie's issuer.
func (s *Service) otherSources(ctx context.Context, t *tie, person *store.Subject) (kept []store.SourceReference, hasOld bool, _ error) {
	var issuer record.IssuerTag
	securemem.Do(func() { issuer = s.records.IssuerTag(person.ID, t.source.Issuer) })
	refs, err := s.store.ReferencesOf(ctx, person)
	for _, ref := range refs {
		tag := ref.Issuer
		if at := slices.IndexFunc(refs, func(other store.SourceReference) bool { return other.From == ref.Handle }); at >= 0 {
			tag = refs[at].Issuer // a source from before level 1 has no issuer tag, but a later tie has recorded it
		}
		if tag == (record.IssuerTag{}) {
			return nil, false, errOldSource
		} else if tag != issuer {
			kept = append(kept, ref)
		}
	}
	return kept, len(kept) < len(refs), err
}

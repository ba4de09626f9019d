package subjects

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/node/internal/approval"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/node/record"
	"cloakroom/securemem"
)

var (
	errConcurrentTie = cloakroom.Because(cloakroom.ErrConflict, "another call has tied the person meanwhile: repeat this one, and tie their sources of other issuers again")
	errUnclaimed     = cloakroom.Because(cloakroom.ErrConflict, "the person is provisional")
	errAwaitsErasure = cloakroom.Because(cloakroom.ErrErased,
		"the person awaits erasure: if the customer wants to stay, cancel it first with 'cloakroom erase --cancel'")
)

// clearForTie removes what would make a tie conflict. It takes the old source of the issuer from the person, and the new source
// from any other person whom a login has created for it. It checks both people and the approval before it changes either.
func (s *Service) clearForTie(ctx context.Context, t *tie) error {
	person, err := s.store.FindLiving(ctx, t.req.Caller, nil, t.id)
	if errors.Is(err, cloakroom.ErrErased) && !person.Record.Erased {
		return errAwaitsErasure
	}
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
	named, namedErr := s.namedToTake(ctx, t, &now)
	kept, hasOld, err := s.otherSources(ctx, t, &person)
	// A block is checked after these reads, and is reported before their errors.
	if err := s.flags.CheckNotBlocked(&now); err != nil {
		return err
	}
	if namedErr != nil {
		return namedErr
	}
	if err != nil {
		return err
	}
	if named != nil {
		err = s.approveAndTake(ctx, t, &person, named, now.Known || now.AwaitsErasure)
	} else {
		err = approval.Require(ctx, s.cluster, s.cluster.LatestNow(), t.action)
	}
	if err != nil {
		return err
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

package subjects

import (
	"context"
	"slices"
	"strings"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/node/internal/approval"
	"cloakroom/node/internal/subjects/internal/flags"
	"cloakroom/node/internal/subjects/internal/store"
)

// A replacement can take its source from another person, whom the request names in TakeFrom. The two are one customer,
// so the login must not escape what that customer has asked for on the other record.

var (
	errOtherSources = cloakroom.Because(cloakroom.ErrConflict, "the source belongs to another person, who has further sources")
	errNotNamed     = cloakroom.Because(cloakroom.ErrConflict,
		"the source belongs to another person, who would lose their login in every application: if that is right, --take-from must name exactly that person")
	errNothingToTake = cloakroom.Because(cloakroom.ErrConflict,
		"the source belongs to nobody, so there is nothing to take: check the subject")
	errOtherHeld          = cloakroom.Because(cloakroom.ErrHeld, "the person in --take-from is under a legal hold")
	errOtherAwaitsErasure = cloakroom.Because(cloakroom.ErrConflict,
		"the person in --take-from awaits erasure: if the customer wants to stay, cancel it first with 'cloakroom erase --cancel'")
)

// namedToTake returns the person in TakeFrom, or nil if the request names none. They must have the source and no other,
// or have lost their sources in an earlier call that was interrupted.
func (s *Service) namedToTake(ctx context.Context, t *tie, now *store.SourcePath) (*store.Subject, error) {
	c := t.req.Caller
	free := !now.Known && !now.AwaitsErasure
	if free && t.options.TakeFrom == (cloakroom.Pseudonym{}) {
		return nil, nil
	}
	named, err := s.store.Find(ctx, c.Rules, nil, t.options.TakeFrom)
	if err != nil {
		return nil, err
	}
	if free {
		if !named.VisibleTo(c) || named.Record.SignUp&command.SourcesTaken == 0 {
			return nil, errNothingToTake
		}
		return &named, nil
	}
	owner, err := s.store.Find(ctx, c.Rules, nil, now.ID)
	switch {
	case err != nil:
		return nil, err
	case !owner.VisibleTo(c):
		return nil, errSourceTaken
	case !named.VisibleTo(c) || named.ID != owner.ID:
		return nil, errNotNamed
	}
	refs, err := s.store.ReferencesOf(ctx, &owner)
	if len(refs) > 1 {
		return nil, errOtherSources
	}
	return &owner, err
}

// checkTake returns why the person may not get the other's source, or nil. Call it after reading the other: an erasure
// of a field after that read changes their version, which makes the release of their source fail.
func (s *Service) checkTake(ctx context.Context, person, other *flags.Person) error {
	if err := s.flags.CatchUp(ctx); err != nil {
		return err
	}
	switch {
	case s.store.AwaitsErasure(other.ID):
		return errOtherAwaitsErasure
	case other.Record.Held:
		return errOtherHeld
	}
	if names := s.erasedOnlyOn(other, person); len(names) > 0 {
		return cloakroom.Because(cloakroom.ErrConflict,
			"the person in --take-from has had fields erased, which the login would show again: "+
				"first erase them on the person who gets the login, with 'cloakroom erase --field "+strings.Join(names, ",")+" ID' "+
				"and a token with the actions update and erase")
	}
	return nil
}

// erasedOnlyOn returns the names of the fields that were erased with a receipt on other, and not since then on person.
// An empty field counts too, because a backup could fill it, and because only its receipt passes the erasure on if the
// source moves again.
func (s *Service) erasedOnlyOn(other, person *flags.Person) (names []string) {
	rules := s.access.Rules()
	theirs := s.cluster.FieldErasures(rules.View.ShardOf(other.Slot), other.Token)
	own := s.cluster.FieldErasures(rules.View.ShardOf(person.Slot), person.Token)
	for _, number := range rules.Declared {
		if theirs[number] > own[number] {
			names = append(names, rules.ByNumber[number].Name)
		}
	}
	return names
}

// approveAndTake checks both people and the approval. It then gives the person the other's restrictions and objections,
// and releases the other's source if they still have it.
func (s *Service) approveAndTake(ctx context.Context, t *tie, to, from *store.Subject, hasSource bool) error {
	person, err := s.flags.Locate(*to)
	if err != nil {
		return err
	}
	other, err := s.flags.Locate(*from)
	if err != nil {
		return err
	}
	if err := s.checkTake(ctx, &person, &other); err != nil {
		return err
	}
	if err := approval.Require(ctx, s.cluster, s.cluster.LatestNow(), t.action); err != nil {
		return err
	}
	// The flags come first, because a repeated call may name somebody whom a login has created since.
	if err := s.carryFlags(ctx, t, &person, &other); err != nil || !hasSource {
		return err
	}
	entry := *t.entry
	entry.Action = "source-takeover"
	entry.Subjects = []cloakroom.Pseudonym{other.ID}
	defer clear(entry.Subjects)
	if err := s.gate.Intent(ctx, &entry); err != nil {
		return err
	}
	if err := s.gate.Finish(&entry, s.store.ReleaseNow(ctx, other.ID, other.Record.Version, nil)); err != nil {
		return err
	}
	t.bound = true
	return s.carryFlags(ctx, t, &person, &other) // a flag does not change the version, so one may have come meanwhile
}

// carryFlags places the other's restrictions and objections on the person. It also places those that the person has,
// because an interrupted call may not have waited for every node.
func (s *Service) carryFlags(ctx context.Context, t *tie, person, other *flags.Person) error {
	var carried []directory.Flag
	for _, f := range s.flags.Of(other) {
		if f.Kind == directory.Restriction || f.Kind == directory.Objection {
			own := s.flags.New(person, f.Kind)
			own.Since = f.Since
			own.Purpose = f.Purpose
			carried = append(carried, own)
		}
	}
	for some := range slices.Chunk(carried, directory.MaxFlagChanges) {
		t.bound = true
		if err := s.flags.Apply(ctx, person, directory.SetFlags{Place: some}); err != nil {
			return err
		}
	}
	return nil
}

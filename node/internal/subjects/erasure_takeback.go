package subjects

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/node/audit"
	"cloakroom/node/internal/approval"
	"cloakroom/node/internal/policy"
	"cloakroom/node/internal/subjects/internal/access"
	"cloakroom/node/internal/subjects/internal/flags"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/node/internal/subjects/internal/takeback"
)

var (
	errNothingTaken = cloakroom.Because(cloakroom.ErrNotFound,
		"the person has lost no login, so there is nothing to take back, and nothing was changed")
	errNotRecorded = cloakroom.Because(cloakroom.ErrConflict,
		"the person's login was taken below level 5, by 'cloakroom sources replace' or by --take-back, "+
			"so only 'cloakroom sources replace' can give it back")
	errIssuerNotGranted = cloakroom.Because(cloakroom.ErrDenied,
		"taking a login back takes a grant for its issuer: "+
			"'cloakroom principals update NAME --add --issuer ISSUER' adds one")
)

func (s *Service) mover() takeback.Mover { return takeback.Mover{Writer: s.writer, Tie: s.tieHandle} }

// checkNoSourceTaken decides a call that finds no source to take back. It returns nil only if the call repeats
// one that has succeeded.
func (s *Service) checkNoSourceTaken(p *flags.Person) error {
	if p.Record.SignUp&command.SourcesTaken != 0 {
		return errNotRecorded
	}
	repeated := !s.store.AwaitsErasure(p.ID) && len(s.mover().Replaced()[p.Token]) > 0
	if !repeated {
		return errNothingTaken
	}
	return nil
}

// allowedTakeBack is a take-back that has passed its checks.
type allowedTakeBack struct {
	action approval.Action
	erases []string // the fields of the caller's grant whose values are older than a receipt on the other record
}

// allowTakeBack checks that c may take the sources of a person back, as for replacing a source. It requires an
// approval and charges the erasure of the successors, but changes no person. The result is
// zero if the call repeats one that has succeeded.
func (s *Service) allowTakeBack(ctx context.Context, c *access.Caller, p *flags.Person) (allowed allowedTakeBack, _ error) {
	if err := s.flags.CatchUp(ctx); err != nil {
		return allowed, err
	}
	plan, err := s.mover().Plan(ctx, p.ID)
	switch {
	case err != nil:
		return allowed, err
	case p.Record.Erased:
		return allowed, errTooLate
	case len(plan.Sources) == 0:
		return allowed, s.checkNoSourceTaken(p)
	}
	for _, source := range plan.Sources {
		isIssuer := func(issuer string) bool { return s.records.IssuerTag(p.ID, []byte(issuer)) == source.Issuer }
		if !c.CoversIssuer(isIssuer) {
			return allowed, errIssuerNotGranted
		}
	}
	if slices.ContainsFunc(plan.Successors, func(other flags.Person) bool { return !other.VisibleTo(c) }) {
		return allowed, takeback.ErrOtherPerson
	}
	if err := s.mover().Err(&plan); err != nil {
		return allowed, err
	}
	outdated, err := s.mover().OutdatedFields(ctx, &plan)
	if err != nil {
		return allowed, err
	}
	erased := outdated.And(c.ForRights().Grant.Fields)
	for _, number := range c.Rules.Declared {
		if erased.Has(number) {
			allowed.erases = append(allowed.erases, c.Rules.ByNumber[number].Name)
		}
	}
	allowed.action = takeBackAction(c.Principal, p.ID, plan.Sources)
	if err := approval.Require(ctx, s.cluster, s.cluster.LatestNow(), allowed.action); err != nil {
		return allowed, err
	}
	for _, other := range plan.Successors {
		if err := s.writer.ChargeErasure(ctx, c, other.ID, &other.Subject); err != nil {
			return allowed, err
		}
	}
	return allowed, nil
}

// takeBackAction returns what a second person approves: that the person id gets these sources back.
func takeBackAction(by string, id cloakroom.Pseudonym, sources []takeback.LostSource) approval.Action {
	action := approval.Action{Kind: "take-back", By: by}
	content := sha256.New() // not secret: pseudonyms and keyed hashes
	content.Write(id[:])
	for _, source := range sources {
		content.Write(source.Handle[:])
		action.Target.Logins = append(action.Target.Logins, loginDigest(id, source.Issuer))
	}
	action.Content = directory.Digest(content.Sum(nil))
	action.Description = fmt.Sprintf("With --take-back: take one person's login from the person whom it has created since, "+
		"and schedule the erasure of that person. The fingerprint of person and login is %x.", action.Content[:8])
	return action
}

// takeBack gives p, whose erasure was just cancelled, the sources (logins) that other people have got meanwhile, and
// updates the status. It uses up the approval of the action.
func (s *Service) takeBack(ctx context.Context, c *access.Caller, entry audit.Entry, p *flags.Person,
	allowed allowedTakeBack, status *erasureStatus) error {
	if err := s.mover().Run(ctx, entry, p.ID, c.EraseDelay()); err != nil {
		return err
	}
	s.spendApproval(ctx, allowed.action)
	status.ErasedFields = allowed.erases
	now, err := s.store.Find(ctx, c.Rules, nil, p.ID)
	if err != nil {
		return err
	}
	status.ValueTaken = now.Record.SignUp&command.ValueTaken != 0
	status.SourcesTaken = false
	status.TakenFrom, err = s.mover().PseudonymsIn(ctx, p.Domain, s.mover().Replaced()[p.Token])
	return err
}

// describeLosses adds to status who has taken p's unique values, and whether one of them is erased, or a successor
// has left. A successor is a person whom p's login created while p awaited erasure. It names only
// pseudonyms of the domain that the caller has asked in. The cancellation is done, so it leaves out what it cannot
// read.
func (s *Service) describeLosses(ctx context.Context, c *access.Caller, p *flags.Person, status *erasureStatus) {
	ctx, cancel := context.WithTimeout(ctx, store.CleanupTimeout)
	defer cancel()
	plan, err := s.mover().Plan(ctx, p.ID)
	visible := func(other *flags.Person) bool { return other.VisibleTo(c) }
	others := takeback.Others{Successors: slices.DeleteFunc(slices.Clone(plan.Successors), func(other flags.Person) bool { return !visible(&other) })}
	if status.ValueTaken || status.State == "cancelled" {
		others.Takers, _ = s.flags.Takers(ctx, p, visible)
	}
	found := s.mover().Consult(p, others)
	status.SecondErased = found.SecondErased()
	if err != nil || !status.ValueTaken {
		return
	}
	status.ValueHolders, _ = s.mover().PseudonymsIn(ctx, p.Domain, s.valueHolders(&plan))
}

// valueHolders returns the record tokens of those who have taken a unique value from the plan's person, and may be
// named.
func (s *Service) valueHolders(plan *takeback.Plan) (holders []cloakroom.RecordToken) {
	for _, f := range s.flags.OfKind(&plan.Person, directory.ValueHolder) {
		// Whom a login has created is told only after an approved call has taken that login back.
		holder := cloakroom.RecordToken(f.First)
		if !slices.ContainsFunc(plan.Successors, func(other flags.Person) bool { return other.Token == holder }) {
			holders = append(holders, holder)
		}
	}
	return holders
}

// formerHolders returns the people from whom p has taken a unique value while they awaited erasure, as far as c could
// also learn that by cancelling their erasures. It leaves out whom it cannot read, because an error would give away a
// pair that c may not see. It goes through all flags.
func (s *Service) formerHolders(ctx context.Context, c *access.Caller, p *flags.Person) []cloakroom.Pseudonym {
	all := &s.cluster.Directory().Flags
	if all.Count(directory.ValueHolder) == 0 {
		return nil
	}
	if !c.Grant.Actions.Has(policy.Rights) || !p.VisibleTo(c) || p.Record.Erased {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, store.CleanupTimeout)
	defer cancel()
	var former []cloakroom.RecordToken
	for f := range all.All() {
		if f.Kind != directory.ValueHolder || cloakroom.RecordToken(f.First) != p.Token {
			continue
		}
		id, err := s.records.IDOf(cloakroom.SubjectField, cloakroom.RecordToken(f.Token))
		if err != nil {
			continue
		}
		plan, err := s.mover().Plan(ctx, id)
		if err == nil && plan.Record.SignUp&command.ValueTaken != 0 && slices.Contains(s.valueHolders(&plan), p.Token) {
			former = append(former, plan.Token)
		}
	}
	ids, _ := s.mover().PseudonymsIn(ctx, p.Domain, former)
	return ids
}

package subjects

import (
	"context"
	"errors"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/subjects/internal/flags"
	"cloakroom/node/internal/subjects/internal/store"
)

var (
	errTooLate = cloakroom.Because(cloakroom.ErrErased, "it is too late to cancel the erasure")
	errNotOwn  = cloakroom.Because(cloakroom.ErrDenied,
		"this token cancels only an erasure that its principal alone has asked for, without blocking sources, "+
			"and at cluster level 11 or higher: use a token with the action rights")
	errCancelAfterRestore = cloakroom.Because(cloakroom.ErrUnavailable,
		"the cluster was restored from a backup, which may lack a request for this erasure: "+
			"try again when its owners have accepted the restore")
	errErasureKeepsChanging = cloakroom.Because(cloakroom.ErrUnavailable,
		"a scheduled erasure changed during every attempt to cancel it: try again")
)

// cancelRule limits which erasures a call may cancel. The zero value is for staff, who may cancel any.
type cancelRule struct {
	unmarked bool   // only those of people who have lost no unique value or login
	owner    string // if set, only those that this principal alone has asked for
}

// check returns why the rule forbids cancelling p's erasure, or nil. erasure is nil if none is scheduled.
func (r cancelRule) check(p *flags.Person, erasure *directory.Flag) error {
	switch {
	case p.Record.Erased:
		return errTooLate
	case erasure == nil:
		return nil
	case erasure.OfPair() && !r.unmarked: // its conversion could place it again
		return errUnconvertedPair
	case r.owner != "" && erasure.By != r.owner:
		return errNotOwn
	case r.unmarked && store.Marked(&p.Record, erasure):
		return store.ErrMarked
	}
	return nil
}

// CancelErasure cancels a person's scheduled erasure. A caller without the action rights cancels only its own.
func (r Rights) CancelErasure(ctx context.Context, req *api.Request, id cloakroom.Pseudonym) ([]byte, error) {
	s := r.s
	c := req.Caller
	action := c.FirstGranted(actions.Rights, actions.ScheduleErase, actions.Erase)
	entry, _, err := s.authorizePerson(req, "cancel-erase", action, nil)
	entry.Subjects = []cloakroom.Pseudonym{id}
	defer clear(entry.Subjects)
	if err != nil {
		return nil, s.access.Refuse(entry, err)
	}
	var rule cancelRule
	p, err := s.flags.Find(ctx, c, id)
	if err == nil && action != actions.Rights {
		rule = cancelRule{unmarked: true, owner: c.Principal}
		err = s.admitOwnCancellation(ctx, c, id, &p, rule)
	}
	if err != nil {
		return nil, s.access.Refuse(entry, err)
	}
	if err := s.gate.Intent(ctx, &entry); err != nil {
		return nil, err
	}
	done, err := s.cancelErasures(ctx, entry.Subjects, rule)
	if err == nil {
		err = done[0].Err
	}
	if err := s.gate.Finish(&entry, err); err != nil {
		return nil, err
	}
	status := erasureStatus{ID: id, State: "none", ValueTaken: done[0].ValueTaken, SourcesTaken: done[0].SourcesTaken}
	if len(done[0].Lifted) > 0 {
		status.State = "cancelled"
	}
	return mustJSON(status), nil
}

// admitOwnCancellation charges c's change budgets for a cancellation, unless that is sure to be refused.
func (s *Service) admitOwnCancellation(ctx context.Context, c *access.Caller, id cloakroom.Pseudonym, p *flags.Person,
	rule cancelRule) error {
	view := s.cluster.Directory()
	if view.AwaitsAcceptance() {
		return errCancelAfterRestore
	}
	if err := rule.check(p, s.store.ScheduledErasure(view, p.ID)); err != nil {
		return err
	}
	return s.writer.ChargeChange(ctx, c, id)
}

// cancelUnmarked is [Service.cancelErasures] for a revert. A marked person stays hidden, and gets [store.ErrMarked].
func (s *Service) cancelUnmarked(ctx context.Context, ids []cloakroom.Pseudonym) ([]store.Cancellation, error) {
	return s.cancelErasures(ctx, ids, cancelRule{unmarked: true})
}

// cancelErasures cancels those scheduled erasures of people that the rule allows. Each person who is not refused gets a
// new version, even if no erasure is scheduled, because an earlier call may have stopped before that step. It neither
// authorizes nor audits. With an error, it still returns the cancellations if flags may have been lifted.
func (s *Service) cancelErasures(ctx context.Context, ids []cloakroom.Pseudonym,
	rule cancelRule) ([]store.Cancellation, error) {
	people := make([]flags.Person, len(ids))
	for i, id := range ids {
		var err error
		if people[i], err = s.flags.ByID(ctx, id); err != nil {
			return nil, err
		}
	}
	defer s.cluster.AnnounceUndo(ctx)
	done := make([]store.Cancellation, len(ids))
	epoch, err := s.liftErasures(ctx, people, rule, done)
	if err != nil {
		return done, err
	}
	if err := s.cluster.SettleView(ctx, epoch); err != nil {
		return done, flags.Unconfirmed(err)
	}
	var subjects []store.Position
	var owners []*store.Cancellation // one for each of subjects
	for i, p := range people {
		if done[i].Err != nil {
			continue
		}
		for _, token := range p.Tokens() {
			subjects = append(subjects, store.Position{Shard: s.cluster.Directory().ShardOf(p.Slot), Token: token})
			owners = append(owners, &done[i])
		}
	}
	if err := s.finishCancellations(ctx, subjects, owners); err != nil || !rule.unmarked {
		return done, err
	}
	return done, s.hideMarkedAgain(ctx, people, done)
}

// liftErasures lifts the erasures that the rule allows, and notes the outcome for people[i] in done[i]. It returns the
// epoch of a view without them.
func (s *Service) liftErasures(ctx context.Context, people []flags.Person, rule cancelRule,
	done []store.Cancellation) (epoch uint64, err error) {
	conflicts := 0
	for len(people) > 0 {
		view := s.cluster.Directory()
		lift, n, err := s.nextLift(ctx, view, people, rule, done)
		if err != nil {
			return 0, err
		}
		lifted := view.Epoch
		if len(lift) > 0 && view.Features().OwnErasures() {
			lifted, err = s.store.SwapFlags(ctx, lift, nil)
		} else if len(lift) > 0 {
			lifted, err = s.flags.Lift(ctx, lift)
		}
		if errors.Is(err, store.ErrChanged) {
			conflicts++
			if conflicts == store.MaxRetries {
				return 0, errErasureKeepsChanging
			}
			continue
		}
		if err != nil {
			return 0, err
		}
		epoch = max(epoch, lifted)
		people = people[n:]
		done = done[n:]
	}
	return epoch, nil
}

// nextLift returns the flags to lift for the first n people, as many as one command holds, and notes them in done. If
// a person's erasure is gone, an earlier attempt may have lifted it, so the note of that attempt stays.
func (s *Service) nextLift(ctx context.Context, view *directory.View, people []flags.Person, rule cancelRule,
	done []store.Cancellation) (lift []directory.Flag, n int, err error) {
	for ; n < len(people); n++ {
		p := &people[n]
		erasure := s.store.ScheduledErasure(view, p.ID)
		if err := rule.check(p, erasure); err != nil {
			done[n] = store.Cancellation{Err: err}
			continue
		}
		if erasure == nil {
			continue
		}
		var blocks []directory.Flag
		if rule.owner == "" { // only the action rights lifts a block
			if blocks, err = s.flags.BlocksOwned(ctx, p); err != nil {
				return nil, 0, err
			}
		}
		if n > 0 && len(lift)+len(blocks) >= directory.MaxFlagChanges {
			break
		}
		lift = append(append(lift, blocks...), *erasure)
		again := *erasure
		again.By = "" // whoever places it again does so for somebody else
		done[n] = store.Cancellation{Lifted: append(blocks, again), ValueTaken: erasure.Taken}
	}
	return lift, n, nil
}

// hideMarkedAgain schedules the erasures of those people again who lost a value or a login during the cancellation.
// That happens below level 11, where a taker leaves no mark in the directory.
func (s *Service) hideMarkedAgain(ctx context.Context, people []flags.Person, done []store.Cancellation) error {
	for i := range done {
		marked := done[i].ValueTaken || done[i].SourcesTaken
		if !marked || len(done[i].Lifted) == 0 || done[i].Err != nil {
			continue
		}
		if err := s.flags.Apply(ctx, &people[i], directory.SetFlags{Place: done[i].Lifted}); err != nil {
			return flags.Unconfirmed(err)
		}
		done[i].Lifted = nil
		done[i].Err = store.ErrMarked
	}
	return nil
}

// finishCancellations gives each subject a new version, which makes an erasure in flight fail. It then reads
// subjects[k], and notes in owners[k] whether the person was erased after all, or has lost a value or a source.
func (s *Service) finishCancellations(ctx context.Context, subjects []store.Position,
	owners []*store.Cancellation) error {
	s.store.ProposeToShards(ctx, len(subjects),
		func(k int) (cloakroom.ShardID, command.Command) {
			return subjects[k].Shard, store.NewRelease(subjects[k].Token)
		},
		func(k int, _ command.Result, err error) { owners[k].Err = flags.Unconfirmed(err) })
	records, err := s.store.ReadScattered(ctx, store.Linearizable, subjects)
	if err != nil {
		return flags.Unconfirmed(err)
	}
	for k, owner := range owners {
		head, _ := command.DecodeSubject(records.At(k)) // a lost person has no record
		if head.SignUp&command.ValueTaken != 0 {
			owner.ValueTaken = true
		}
		if head.SignUp&command.SourcesTaken != 0 {
			owner.SourcesTaken = true
		}
		if head.Erased {
			owner.Err = errTooLate
		}
	}
	return nil
}

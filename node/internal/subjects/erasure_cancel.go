package subjects

import (
	"context"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/subjects/internal/flags"
	"cloakroom/node/internal/subjects/internal/store"
)

var errTooLate = cloakroom.Because(cloakroom.ErrErased, "it is too late to cancel the erasure")

// CancelErasure cancels a person's scheduled erasure. With req.TakeBack, it also takes their sources back.
func (r Rights) CancelErasure(ctx context.Context, req *api.Request, id cloakroom.Pseudonym) ([]byte, error) {
	c, entry, err := r.authorize(req, "cancel-erase", id)
	defer clear(entry.Subjects)
	if err != nil {
		return nil, err
	}
	p, err := r.s.flags.Find(ctx, c, id)
	var approved allowedTakeBack
	if err == nil && req.TakeBack {
		approved, err = r.s.allowTakeBack(ctx, c, &p)
	}
	if err != nil {
		return nil, r.s.access.Refuse(entry, err)
	}
	if err := r.s.gate.Intent(ctx, &entry); err != nil {
		return nil, err
	}
	done, err := r.s.cancelErasures(ctx, entry.Subjects)
	if err == nil {
		err = done[0].Err
	}
	if err := r.s.gate.Finish(&entry, err); err != nil {
		return nil, err
	}
	status := erasureStatus{ID: id, State: "none", ValueTaken: done[0].ValueTaken, SourcesTaken: done[0].SourcesTaken}
	if len(done[0].Lifted) > 0 {
		status.State = "cancelled"
	}
	if req.TakeBack {
		if err := r.s.takeBack(ctx, c, entry.Entry, &p, approved, &status); err != nil {
			return nil, flags.Unconfirmed(err)
		}
	}
	r.s.describeLosses(ctx, c, &p, &status)
	status.FormerHolders = r.s.formerHolders(ctx, c, &p)
	return mustJSON(status), nil
}

// cancelErasures cancels the scheduled erasures of people. Each gets a new version, even if no erasure is scheduled,
// because an earlier call may have stopped before that step. It neither authorizes nor audits. With an error, it still
// returns the cancellations if flags may have been lifted.
func (s *Service) cancelErasures(ctx context.Context, ids []cloakroom.Pseudonym) ([]store.Cancellation, error) {
	view := s.cluster.Directory()
	done := make([]store.Cancellation, len(ids))
	var lift []directory.Flag
	var subjects []store.Position
	var owners []*store.Cancellation // one for each of subjects
	for i, id := range ids {
		p, err := s.flags.ByID(ctx, id)
		if err != nil {
			return nil, err
		}
		if p.Record.Erased {
			done[i].Err = errTooLate
			continue
		}
		if done[i].Err, err = s.sharedErasure(ctx, view, &p); err != nil {
			return nil, err
		}
		if done[i].Err != nil {
			continue
		}
		if flag := s.store.ScheduledErasure(view, p.ID); flag != nil {
			blocks, err := s.flags.BlocksOwned(ctx, &p)
			if err != nil {
				return nil, err
			}
			done[i].Lifted = append(blocks, *flag) // the flag last, so that a repeated call finds the blocks
			lift = append(lift, done[i].Lifted...)
		}
		for _, token := range p.Tokens() {
			subjects = append(subjects, store.Position{Shard: view.ShardOf(p.Slot), Token: token})
			owners = append(owners, &done[i])
		}
	}
	defer s.cluster.AnnounceUndo(ctx)
	epoch, err := s.flags.Lift(ctx, lift)
	if err != nil {
		return done, err
	}
	if err := s.cluster.SettleView(ctx, epoch); err != nil {
		return done, flags.Unconfirmed(err)
	}
	return done, s.finishCancellations(ctx, subjects, owners)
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

package revert

import (
	"context"
	"errors"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
	"cloakroom/node/internal/subjects/internal/store"
)

// cancelErasures runs after the values are written, so that nobody reappears with damaged values.
func (a *applier) cancelErasures(ctx context.Context) error {
	people := slices.DeleteFunc(slices.Clone(a.people), func(p *person) bool { return !p.cancel })
	if len(people) == 0 {
		return nil
	}
	if err := a.audit(cancelErase, "intent", people); err != nil {
		return err
	}
	done, cancelErr := a.Cancel(ctx, listedIDs(people))
	if done == nil {
		return a.auditFailure(cancelErase, people, cancelErr)
	}
	// The flags may be gone even if the cancellation has failed, or the caller has left.
	if err := a.keepLateRequests(context.WithoutCancel(ctx), people, done); err != nil {
		return a.auditFailure(cancelErase, people, err)
	}
	if cancelErr != nil {
		return a.auditFailure(cancelErase, people, cancelErr)
	}
	for i, p := range people {
		switch {
		case errors.Is(done[i].Err, cloakroom.ErrErased):
			p.keepErasure(sysapi.SkipErased)
		case errors.Is(done[i].Err, store.ErrMarked): // since the decision
			p.keepErasure(sysapi.SkipMarked)
		case done[i].Err != nil:
			p.keepErasure(sysapi.SkipFailed)
			a.Logger.Warn("a revert could not cancel an erasure", "error", done[i].Err)
		}
	}
	return a.audit(cancelErase, "ok", slices.DeleteFunc(people, func(p *person) bool { return !p.cancel }))
}

func (d *decision) keepErasure(reason string) {
	d.cancel = false
	d.note(reason)
}

// keepLateRequests schedules an erasure again if somebody has asked for it during the revert. Such a call finds the flag in place, and
// leaves only its audit entry. If the audit logs cannot tell, it schedules all of them again.
func (a *applier) keepLateRequests(ctx context.Context, people []*person, done []store.Cancellation) error {
	var late map[*person]history
	unknown := runSteps(ctx, func(ctx context.Context) (err error) {
		var gaps []sysapi.AuditGap
		late, gaps, err = a.search(ctx, people, a.searched)
		if err != nil {
			return err
		}
		return a.acceptGaps(gaps, "cancel an erasure that was requested while it ran. "+
			"The values are reverted, and the erasures stay scheduled")
	})
	for i, p := range people {
		cancelled := len(done[i].Lifted) > 0 && !errors.Is(done[i].Err, cloakroom.ErrErased)
		_, wanted := late[p].erasure()
		mayBeWanted := wanted || unknown != nil
		if !cancelled || !mayBeWanted {
			continue
		}
		if err := a.placeAgain(ctx, p, done[i].Lifted); err != nil {
			a.Logger.Warn("a revert could not schedule an erasure again", "error", err)
			return cloakroom.Because(cloakroom.ErrState, "an erasure that was requested during the revert may be cancelled: run the revert again, which lists it as "+sysapi.SkipErasureLost)
		}
		p.keepErasure(sysapi.SkipErasureStands)
	}
	return unknown
}

// placeAgain gives a person flags back. The erasure names no principal, so only staff can cancel it. It outlasts
// an election, since a node may just have died.
func (a *applier) placeAgain(ctx context.Context, p *person, lifted []directory.Flag) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	for {
		person, err := a.Flags.ByID(ctx, p.id)
		if err == nil {
			err = a.Flags.Apply(ctx, &person, directory.SetFlags{Place: lifted})
		}
		if !mayPass(err) || wait.For(ctx, time.Second) != nil {
			return err
		}
	}
}

// mayPass reports whether an error is about the cluster's state, and not about one person.
func mayPass(err error) bool {
	return err != nil && (problem.Temporary(err) || errors.Is(err, cloakroom.ErrOutcomeUnknown) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled))
}

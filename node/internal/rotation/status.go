package rotation

import (
	"cmp"
	"context"
	"errors"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
)

// A phase that lasts longer than stuckAfter counts as stuck. Backups are usually daily, so the wait for
// one may last longer. So may the rewrapping of many records.
const (
	stuckAfter       = time.Hour
	stuckAfterBackup = 48 * time.Hour
)

// Rotate starts a rotation. It returns [cloakroom.ErrState] if one is under way. The rotation does not wait
// for [sysapi.KeysStatus.RemovedDisks].
func (r *Rotator) Rotate(ctx context.Context) (sysapi.KeysStatus, error) {
	view := r.node.Cluster.Directory()
	if err := r.node.Stage.Get().Err(); err != nil {
		return sysapi.KeysStatus{}, err
	}
	err := cloakroom.ErrConflict
	if view.Keys.Phase == directory.Idle {
		err = r.step(ctx, view, directory.StepRotation{To: directory.Stage})
	}
	if errors.Is(err, cloakroom.ErrConflict) {
		err = cloakroom.Because(cloakroom.ErrState, "a rotation is under way: `cloakroom keys show --wait` follows it")
	}
	return r.Status(), err
}

// Progress is [Rotator.Status] with what the nodes report.
func (r *Rotator) Progress(ctx context.Context) (sysapi.KeysStatus, error) {
	if err := r.node.Stage.Get().Err(); err != nil {
		return sysapi.KeysStatus{}, err
	}
	view, err := r.node.Cluster.FreshView(ctx) // custodians destroy shares on the strength of this answer
	if err != nil {
		return sysapi.KeysStatus{}, err
	}
	s := r.status(view)
	if view.Keys.Phase != directory.Idle {
		p := r.survey(ctx, view)
		s.Records, s.Waits = p.records, p.waits
	}
	return s, nil
}

// Status returns the state of the keys, without asking other nodes. This node must have its keys.
func (r *Rotator) Status() sysapi.KeysStatus { return r.status(r.node.Cluster.Directory()) }

func (r *Rotator) status(view *directory.View) sysapi.KeysStatus {
	ring := r.keys.Keyring()
	lowest, _ := ring.Epochs()
	s := sysapi.KeysStatus{Version: ring.Version(), Epoch: int(r.activeEpoch()), LowestEpoch: int(lowest), Phase: phaseName(view.Keys.Phase)}
	s.Rotated, s.Next = r.schedule(view)
	s.Shares, s.NewShares = ShareSets(view)
	s.RemovedDisks = r.node.Cluster.Epochs().RemovedDisks()
	if view.Keys.Phase != directory.Idle {
		limit := stuckAfter
		if view.AwaitsBackup() {
			limit = stuckAfterBackup
		} else if view.Keys.Phase == directory.Rewrap {
			free, all := r.node.Memory.Arena().Free()
			limit += rewrapTime(all - free)
		}
		s.Since = time.Unix(view.Keys.Since, 0).UTC()
		s.Stuck = r.node.Cluster.Now().Sub(s.Since) > limit
	} else if view.Keys.Due || int(lowest) < s.Epoch {
		s.Phase = phaseName(directory.Stage) // a rotation is about to begin, so the keys must not appear final
	}
	return s
}

// schedule returns when the latest rotation began, and when the next is due. next is zero without a schedule.
func (r *Rotator) schedule(view *directory.View) (last, next time.Time) {
	last = time.Unix(cmp.Or(view.Keys.Started, r.keys.Keyring().Created()), 0).UTC()
	if every := view.Settings.RotateSec; every > 0 {
		next = last.Add(time.Duration(every) * time.Second)
	}
	return last, next
}

func phaseName(p directory.Phase) string { return cmp.Or(string(p), sysapi.PhaseIdle) }

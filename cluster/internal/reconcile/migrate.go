package reconcile

import (
	"context"
	"errors"
	"fmt"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/network"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wal"
)

// migrateToDisk moves the log of the local replica from memory to disk, if the cluster stores logs
// there. That is needed after the setting has changed, or the shard has started over. It returns
// the delay until the next pass.
//
// The replica pauses while its state is written and read back, and keeps its identity. The
// replicas of a group migrate one at a time, in the order in which the directory lists them.
func (gr *groupReconciler) migrateToDisk(ctx context.Context, view *directory.View, m *groups.Member) time.Duration {
	g := gr.g
	_, r, ok := view.Replica(m.Self.ID)
	if g.ID == directory.DirectoryGroup || gr.local.Config.Disk == nil || !view.StoresOnDisk(g.ID) || !ok || r.Durable || r.Kept || r.Incarnation != gr.local.Incarnation || r.State == directory.Leaving {
		return onNextEvent
	}
	if m.Store != nil {
		err := gr.dirClient.OrderWithTimeout(ctx, &directory.Command{KeepReplica: &directory.KeepReplica{Group: g.ID, ID: m.Self.ID, Incarnation: gr.local.Incarnation}})
		if err != nil {
			gr.groups.LogFailure(g, "log on disk not registered", err)
			return onNextEvent
		}
		return immediately
	}
	if !gr.mayPause(ctx, view, g, m) {
		return onNextEvent
	}
	if err := gr.checkDiskSpace(m); err != nil {
		gr.groups.LogFailure(g, "no room on the disk for the log of a replica", err)
		return onNextEvent
	}
	if term, leads := m.Replica.Lead(); leads && term > 0 {
		if candidates := gr.transferees(m, nil); len(candidates) > 0 {
			if err := gr.transferToAny(ctx, g, m, candidates); err != nil && !errors.Is(err, errTransferRefused) {
				gr.groups.LogFailure(g, "cannot transfer the leadership to another node", err)
			}
			return catchUpInterval
		}
	}
	gr.paused = gr.groups.DetachMember(g)
	return gr.writeToDisk(ctx)
}

// mayPause reports whether it is m's turn to migrate: the replicas listed before it have their
// logs on disk, and every other replica is a voter that has caught up.
func (rec *Reconciler) mayPause(ctx context.Context, view *directory.View, g *groups.Group, m *groups.Member) bool {
	info, _ := view.Group(g.ID)
	own, before := m.Replica.Progress(), true
	for i := range info.Replicas {
		r := &info.Replicas[i]
		if r.ID == m.Self.ID {
			before = false
			continue
		}
		if node, _ := view.Node(r.Node); r.State != directory.Voter || before && !r.Durable && !r.Kept && node.Boot > 0 {
			return false
		}
		if theirs, err := rec.net.Router.Progress(ctx, g, r.Node, r.ID); err != nil || !theirs.CaughtUp(own, network.MaxLag) {
			return false
		}
	}
	return true
}

// checkDiskSpace returns an error unless the disk has space for all records of this node and for
// m's log.
func (rec *Reconciler) checkDiskSpace(m *groups.Member) error {
	free, limit := rec.local.Config.RecordMemory()
	need := uint64(max(limit-free, 0)) + uint64(m.Replica.Status().LogBytes) + wal.DefaultFloor
	freeDisk, err := rec.local.Config.Disk.FS.Free(rec.local.Config.Disk.Dir)
	if err == nil && freeDisk < need {
		err = fmt.Errorf("%d MiB are free, and %d are needed", freeDisk>>20, need>>20)
	}
	return err
}

// writeToDisk writes the paused replica to disk and schedules its restart from there. The replica
// keeps its memory until an attempt has succeeded.
func (gr *groupReconciler) writeToDisk(ctx context.Context) time.Duration {
	g, m := gr.g, gr.paused
	err := gr.replicas.Persist(g, m)
	switch {
	case errors.Is(err, replica.ErrParked):
		gr.closePaused()
		return gr.replaceLostLog(ctx, m.Self.ID, err)
	case err != nil:
		gr.groups.LogFailure(g, "cannot write a replica's log to disk; the replica is paused until that works", err)
		return onNextEvent
	}
	gr.closePaused()
	gr.local.Logger.Info("the log of a replica is on disk from now on", "group", g.ID.String(), "replica", m.Self.ID)
	gr.toRestart = m.Self
	return immediately
}

// closePaused closes the paused replica, if any, and frees its resources.
func (gr *groupReconciler) closePaused() {
	if gr.paused == nil {
		return
	}
	if err := errors.Join(gr.paused.Replica.Close(), gr.paused.Release()); err != nil {
		gr.local.Logger.Warn("replica did not close", "group", gr.g.ID.String(), "error", err)
	}
	gr.paused = nil
}

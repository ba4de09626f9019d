package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wal"
)

// migrateToDisk moves the log of the local replica from memory to disk, if the cluster stores logs
// there. That is needed after the setting has changed, or the shard has started over. It returns
// the delay until the next pass.
//
// The replica pauses while its state is written and read back, and keeps its identity. The
// replicas of a group migrate one at a time, in the order in which the directory lists them.
func (gr *groupReconciler) migrateToDisk(ctx context.Context, view *directory.View, m *member) time.Duration {
	g := gr.g
	_, r, ok := view.Replica(m.self.ID)
	if g.id == directory.DirectoryGroup || gr.cfg.Disk == nil || !view.StoresOnDisk(g.id) || !ok || r.Durable || r.Kept || r.Incarnation != gr.life || r.State == directory.Leaving {
		return onNextEvent
	}
	if m.store != nil {
		err := gr.dirClient.orderWithTimeout(ctx, &directory.Command{KeepReplica: &directory.KeepReplica{Group: g.id, ID: m.self.ID, Incarnation: gr.life}})
		if err != nil {
			gr.logFailure(g, "log on disk not registered", err)
			return onNextEvent
		}
		return immediately
	}
	if !gr.mayPause(ctx, view, g, m) {
		return onNextEvent
	}
	if err := gr.checkDiskSpace(m); err != nil {
		gr.logFailure(g, "no room on the disk for the log of a replica", err)
		return onNextEvent
	}
	if term, leads := m.replica.Lead(); leads && term > 0 {
		if candidates := gr.transferees(m, nil); len(candidates) > 0 {
			if err := gr.transferToAny(ctx, g, m, candidates); err != nil && !errors.Is(err, errTransferRefused) {
				gr.logFailure(g, "cannot transfer the leadership to another node", err)
			}
			return catchUpInterval
		}
	}
	gr.membersMu.Lock()
	g.member.Store(nil)
	gr.membersMu.Unlock()
	g.changed.Ring()
	gr.paused = m
	return gr.writeToDisk(ctx)
}

// mayPause reports whether it is m's turn to migrate: the replicas listed before it have their
// logs on disk, and every other replica is a voter that has caught up.
func (rec *reconciler) mayPause(ctx context.Context, view *directory.View, g *group, m *member) bool {
	info, _ := view.Group(g.id)
	own, before := m.replica.Progress(), true
	for i := range info.Replicas {
		r := &info.Replicas[i]
		if r.ID == m.self.ID {
			before = false
			continue
		}
		if node, _ := view.Node(r.Node); r.State != directory.Voter || before && !r.Durable && !r.Kept && node.Boot > 0 {
			return false
		}
		if theirs, err := rec.router.progress(ctx, g, r.Node, r.ID); err != nil || !theirs.CaughtUp(own, maxLag) {
			return false
		}
	}
	return true
}

// checkDiskSpace returns an error unless the disk has space for all records of this node and for
// m's log.
func (rec *reconciler) checkDiskSpace(m *member) error {
	free, limit := rec.cfg.RecordMemory()
	need := uint64(max(limit-free, 0)) + uint64(m.replica.Status().LogBytes) + wal.DefaultFloor
	freeDisk, err := rec.cfg.Disk.FS.Free(rec.cfg.Disk.Dir)
	if err == nil && freeDisk < need {
		err = fmt.Errorf("%d MiB are free, and %d are needed", freeDisk>>20, need>>20)
	}
	return err
}

// writeToDisk writes the paused replica to disk and schedules its restart from there. The replica
// keeps its memory until an attempt has succeeded.
func (gr *groupReconciler) writeToDisk(ctx context.Context) time.Duration {
	g, m := gr.g, gr.paused
	folder := gr.cfg.Disk.folderOf(g.id, m.self.ID)
	err := wal.Remove(gr.cfg.Disk.FS, folder)
	var store *wal.Store
	if err == nil {
		store, err = gr.replicas.openStore(g, m.self)
	}
	if err == nil {
		err = errors.Join(m.replica.Persist(store), store.Close())
	}
	switch {
	case errors.Is(err, replica.ErrParked):
		gr.closePaused()
		return gr.replaceLostLog(ctx, m.self.ID, err)
	case err != nil:
		gr.logFailure(g, "cannot write a replica's log to disk; the replica is paused until that works", err)
		return onNextEvent
	}
	gr.closePaused()
	gr.cfg.Logger.Info("the log of a replica is on disk from now on", "group", g.id.String(), "replica", m.self.ID)
	gr.replicas.markMigrated(m.self.ID)
	gr.toRestart = m.self
	return immediately
}

// closePaused closes the paused replica, if any, and frees its resources.
func (gr *groupReconciler) closePaused() {
	if gr.paused == nil {
		return
	}
	if err := errors.Join(gr.paused.replica.Close(), gr.paused.release()); err != nil {
		gr.cfg.Logger.Warn("replica did not close", "group", gr.g.id.String(), "error", err)
	}
	gr.paused = nil
}

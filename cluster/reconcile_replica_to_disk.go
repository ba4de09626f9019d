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

// settle brings the log of this node's replica onto its disk, if the cluster keeps
// logs there and this one is in memory: the cluster did not before, or the shard began
// anew. It returns when to look again.
//
// The replica stands still for as long as its state takes to be written and read, and
// is the same one afterwards. One of a group does so at a time, in the order in which
// the directory lists them.
func (gr *groupReconciler) migrateToDisk(ctx context.Context, view *directory.View, m *member) time.Duration {
	g := gr.g
	_, r, ok := view.Replica(m.self.ID)
	if g.id == directory.DirectoryGroup || gr.cfg.Disk == nil || !view.Keeps(g.id) || !ok || r.Durable || r.Kept || r.Life != gr.life || r.State == directory.Leaving {
		return onNextEvent
	}
	if m.store != nil {
		err := gr.dirClient.orderWithTimeout(ctx, &directory.Command{KeepReplica: &directory.KeepReplica{Group: g.id, ID: m.self.ID, Life: gr.life}})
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

// mayPause reports whether it is this replica's turn to stand still: those before it
// have their logs on disk, and every other one is a voter that has caught up.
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

// checkDiskSpace says why a replica can't be written down, nil if there is room: for all
// records of this node, and its log.
func (rec *reconciler) checkDiskSpace(m *member) error {
	free, limit := rec.cfg.RecordMemory()
	need := uint64(max(limit-free, 0)) + uint64(m.replica.Status().LogBytes) + wal.DefaultFloor
	freeDisk, err := rec.cfg.Disk.FS.Free(rec.cfg.Disk.Dir)
	if err == nil && freeDisk < need {
		err = fmt.Errorf("%d MiB are free, and %d are needed", freeDisk>>20, need>>20)
	}
	return err
}

// rewrite writes a replica down and starts it again from there. It stands still from
// the first try on, and keeps its memory until one has succeeded.
func (gr *groupReconciler) writeToDisk(ctx context.Context) time.Duration {
	g, m := gr.g, gr.paused
	folder := gr.cfg.Disk.folderOf(g.id, m.self.ID)
	err := wal.Remove(gr.cfg.Disk.FS, folder)
	var store *wal.Store
	if err == nil {
		store, err = gr.replicas.openStore(g, m.self)
	}
	if err == nil {
		err = errors.Join(m.replica.Settle(store), store.Close())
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

// forget gives back what a stopped replica holds.
func (gr *groupReconciler) closePaused() {
	if gr.paused == nil {
		return
	}
	if err := errors.Join(gr.paused.replica.Close(), gr.paused.release()); err != nil {
		gr.cfg.Logger.Warn("replica did not close", "group", gr.g.id.String(), "error", err)
	}
	gr.paused = nil
}

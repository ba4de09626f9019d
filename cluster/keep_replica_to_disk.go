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
func (k *keeping) settle(ctx context.Context, view *directory.View, m *member) time.Duration {
	g := k.g
	_, r, there := view.Replica(m.self.ID)
	if g.id == directory.DirectoryGroup || k.cfg.Disk == nil || !view.Keeps(g.id) || !there || r.Durable || r.Kept || r.Life != k.life || r.State == directory.Leaving {
		return whenever
	}
	if m.store != nil {
		err := k.registrar.step(ctx, &directory.Command{KeepReplica: &directory.KeepReplica{Group: g.id, ID: m.self.ID, Life: k.life}})
		if err != nil {
			k.trouble(g, "log on disk not registered", err)
			return whenever
		}
		return immediately
	}
	if !k.mayPause(ctx, view, g, m) {
		return whenever
	}
	if err := k.fitsOnDisk(m); err != nil {
		k.trouble(g, "no room on the disk for the log of a replica", err)
		return whenever
	}
	if term, leads := m.replica.Lead(); leads && term > 0 {
		if heirs := k.heirs(m, nil); len(heirs) > 0 {
			if err := k.passOn(ctx, g, m, heirs); err != nil && !errors.Is(err, errUnwilling) {
				k.trouble(g, "cannot transfer the leadership to another node", err)
			}
			return catchUp
		}
	}
	k.reading.Lock()
	g.member.Store(nil)
	k.reading.Unlock()
	g.changed.Ring()
	k.stopped = m
	return k.rewrite(ctx)
}

// mayPause reports whether it is this replica's turn to stand still: those before it
// have their logs on disk, and every other one is a voter that has caught up.
func (kp *keeper) mayPause(ctx context.Context, view *directory.View, g *group, m *member) bool {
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
		if theirs, err := kp.router.progress(ctx, g, r.Node, r.ID); err != nil || !theirs.CaughtUp(own, maxLag) {
			return false
		}
	}
	return true
}

// fitsOnDisk says why a replica can't be written down, nil if there is room: for all
// records of this node, and its log.
func (kp *keeper) fitsOnDisk(m *member) error {
	free, limit := kp.cfg.RecordMemory()
	need := uint64(max(limit-free, 0)) + uint64(m.replica.Status().LogBytes) + wal.DefaultFloor
	room, err := kp.cfg.Disk.FS.Free(kp.cfg.Disk.Dir)
	if err == nil && room < need {
		err = fmt.Errorf("%d MiB are free, and %d are needed", room>>20, need>>20)
	}
	return err
}

// rewrite writes a replica down and starts it again from there. It stands still from
// the first try on, and keeps its memory until one has succeeded.
func (k *keeping) rewrite(ctx context.Context) time.Duration {
	g, m := k.g, k.stopped
	folder := k.cfg.Disk.folderOf(g.id, m.self.ID)
	err := wal.Remove(k.cfg.Disk.FS, folder)
	var store *wal.Store
	if err == nil {
		store, err = k.replicas.openStore(g, m.self)
	}
	if err == nil {
		err = errors.Join(m.replica.Settle(store), store.Close())
	}
	switch {
	case errors.Is(err, replica.ErrParked):
		k.forget()
		return k.lost(ctx, m.self.ID, err)
	case err != nil:
		k.trouble(g, "cannot write a replica's log to disk; the replica is paused until that works", err)
		return whenever
	}
	k.forget()
	k.cfg.Logger.Info("the log of a replica is on disk from now on", "group", g.id.String(), "replica", m.self.ID)
	k.replicas.settled(m.self.ID)
	k.again = m.self
	return immediately
}

// forget gives back what a stopped replica holds.
func (k *keeping) forget() {
	if k.stopped == nil {
		return
	}
	if err := errors.Join(k.stopped.replica.Close(), k.stopped.release()); err != nil {
		k.cfg.Logger.Warn("replica did not close", "group", k.g.id.String(), "error", err)
	}
	k.stopped = nil
}

package reconcile

import (
	"context"
	"errors"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/replicas"
	"cloakroom/cluster/wal"
)

// A replica that fails is restarted, and looks healthy until it reaches the entry at which it
// failed. So the node remembers the failure until the replica has caught up with its leader.
// Meanwhile the replica reports no progress, and no node relies on it.

// fail records why this node's replica stopped or did not start.
func (gr *groupReconciler) fail(id string, reason error) {
	gr.g.Failure.Store(&groups.Failure{Replica: id, Err: reason})
	gr.catchUpTo = 0
}

// failToStart records err as the replica's failure, unless its log is damaged or missing or its identity cannot be used.
func (gr *groupReconciler) failToStart(id string, err error) {
	if !errors.Is(err, wal.ErrDamaged) && !errors.Is(err, wal.ErrNone) && !errors.Is(err, cloakroom.ErrConflict) {
		gr.fail(id, err)
	}
}

// trackFailure records the failure of m, or clears one that is over. m and want may be nil.
func (gr *groupReconciler) trackFailure(ctx context.Context, m *groups.Member, want *directory.ReplicaInfo) {
	switch {
	case m != nil && errors.Is(m.Replica.Parked(), replicas.ErrReload):
	case m != nil && m.Replica.Parked() != nil:
		gr.fail(m.Self.ID, m.Replica.Parked())
	case gr.g.Failure.Load() == nil:
	case m == nil && want == nil && gr.toRestart.ID == "" && gr.movedAway(), m != nil && gr.caughtUp(ctx, m):
		gr.g.Failure.Store(nil)
	}
}

// ranOutOfMemory reports whether the replica id has failed for lack of record memory.
func (gr *groupReconciler) ranOutOfMemory(id string) bool {
	f := gr.g.Failure.Load()
	return f != nil && f.Replica == id && errors.Is(f.Err, cloakroom.ErrMemoryFull)
}

// awaitsMemory reports whether it is too early to start the replica id again after it has run out of memory. An attempt that fails stops
// deposits while it lasts, and can make other replicas fail. So the node waits until it has room for the smallest of its other
// shards, and starts one such replica in each tick. This shard may be smaller still, so it also tries after a long time.
func (gr *groupReconciler) awaitsMemory(id string) bool {
	if !gr.ranOutOfMemory(id) {
		return false
	}
	var smallest int64
	for _, s := range gr.groups.AllShards() {
		if m, bytes, _ := gr.groups.Size(s); m != nil && (smallest == 0 || bytes < smallest) {
			smallest = bytes
		}
	}
	free, _ := gr.local.Config.RecordMemory()
	tick := gr.local.Ticks()
	return gr.inBackoff() || free < smallest && tick-gr.startedAt < stallTicks || gr.retriedAt.Swap(tick) == tick
}

// mayBeLastCopy reports whether the state of a parked replica must stay in memory, because it cannot be read from the
// disk again. If only the replicas' folders are gone and the group has a leader, that leader can send the state again.
func (gr *groupReconciler) mayBeLastCopy() bool {
	return gr.replicas.CheckFolder() != nil ||
		gr.replicas.CheckReplicaFolders() != nil && gr.net.Monitor.Leaders(gr.local.Directory())[gr.g.ID] == ""
}

// movedAway reports whether the group has all its voters on other nodes. Until then this node may
// get the next replica, which would fail for the same reason.
func (gr *groupReconciler) movedAway() bool {
	view := gr.local.Directory()
	info, _ := view.Group(gr.g.ID)
	elsewhere := 0
	for _, r := range info.Replicas {
		if r.State == directory.Voter && r.Node != gr.local.Name {
			elsewhere++
		}
	}
	return elsewhere >= view.Wanted()
}

// caughtUp reports whether m has applied all that its leader had committed after the failure.
func (gr *groupReconciler) caughtUp(ctx context.Context, m *groups.Member) bool {
	if leader, known := m.Replica.Leader(); gr.catchUpTo == 0 && known && leader.ID != m.Self.ID {
		if p, err := gr.net.Router.Progress(ctx, gr.g, gr.net.Router.NodeOf(leader.ID), leader.ID); err == nil {
			gr.catchUpTo = p.Commit
		}
	}
	_, leads := m.Replica.Lead()
	return leads || gr.catchUpTo > 0 && m.Replica.Progress().Applied >= gr.catchUpTo
}

package reconcile

import (
	"context"
	"errors"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/wal"
)

// A replica that fails is restarted, and looks healthy until it reaches the entry at which it
// failed. So the node remembers the failure until the replica has caught up with its leader.
// Meanwhile the replica reports no progress, and no node relies on it.

// fail records why this node's replica stopped or did not start.
func (gr *groupReconciler) fail(reason error) {
	gr.g.Failure.Store(&reason)
	gr.catchUpTo = 0
}

// failToStart records err as the replica's failure, unless its log is damaged or missing or its identity cannot be used.
func (gr *groupReconciler) failToStart(err error) {
	if !errors.Is(err, wal.ErrDamaged) && !errors.Is(err, wal.ErrNone) && !errors.Is(err, cloakroom.ErrConflict) {
		gr.fail(err)
	}
}

// trackFailure records the failure of m, or clears one that is over. m and want may be nil.
func (gr *groupReconciler) trackFailure(ctx context.Context, m *groups.Member, want *directory.ReplicaInfo) {
	switch {
	case m != nil && m.Replica.Parked() != nil:
		gr.fail(m.Replica.Parked())
	case gr.g.Failure.Load() == nil:
	case m == nil && want == nil && gr.toRestart.ID == "" && gr.movedAway(), m != nil && gr.caughtUp(ctx, m):
		gr.g.Failure.Store(nil)
	}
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

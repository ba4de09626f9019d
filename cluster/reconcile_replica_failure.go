package cluster

import (
	"context"
	"errors"
	"fmt"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wal"
)

// A replica that fails is restarted, and looks healthy until it reaches the entry at which it
// failed. So the node remembers the failure until the replica has caught up with its leader.
// Meanwhile the replica reports no progress, and no node relies on it.

// WarnReplicaStopped is the kind of the [Warning] about such a replica.
const WarnReplicaStopped = "replica-stopped"

// fail records why this node's replica stopped or did not start.
func (gr *groupReconciler) fail(reason error) {
	gr.g.failure.Store(&reason)
	gr.catchUpTo = 0
}

// failToStart calls fail if err is one after which the same replica is tried again.
func (gr *groupReconciler) failToStart(err error) {
	if !errors.Is(err, wal.ErrDamaged) && !errors.Is(err, wal.ErrNone) && !errors.Is(err, cloakroom.ErrConflict) {
		gr.fail(err)
	}
}

// trackFailure records the failure of m, or clears one that is over. m and want may be nil.
func (gr *groupReconciler) trackFailure(ctx context.Context, m *member, want *directory.ReplicaInfo) {
	switch {
	case m != nil && m.replica.Parked() != nil:
		gr.fail(m.replica.Parked())
	case gr.g.failure.Load() == nil:
	case m == nil && want == nil && gr.toRestart.ID == "" && gr.movedAway(), m != nil && gr.caughtUp(ctx, m):
		gr.g.failure.Store(nil)
	}
}

// movedAway reports whether the group has all its voters on other nodes. Until then this node may
// get the next replica, which would fail like the last.
func (gr *groupReconciler) movedAway() bool {
	view := gr.Directory()
	info, _ := view.Group(gr.g.id)
	elsewhere := 0
	for _, r := range info.Replicas {
		if r.State == directory.Voter && r.Node != gr.cfg.Node {
			elsewhere++
		}
	}
	return elsewhere >= view.Wanted()
}

// caughtUp reports whether m has applied all that its leader had committed after the failure.
func (gr *groupReconciler) caughtUp(ctx context.Context, m *member) bool {
	if leader, known := m.replica.Leader(); gr.catchUpTo == 0 && known && leader.ID != m.self.ID {
		if p, err := gr.router.progress(ctx, gr.g, gr.router.nodeOf(leader.ID), leader.ID); err == nil {
			gr.catchUpTo = p.Commit
		}
	}
	_, leads := m.replica.Lead()
	return leads || gr.catchUpTo > 0 && m.replica.Progress().Applied >= gr.catchUpTo
}

// reliable reports whether other nodes may count on m. A non-voter in service always passes: it
// must report its progress to be added to its group, and no majority depends on it.
func (g *group) reliable(m *member) bool {
	return m.inService() && (g.failure.Load() == nil || !m.isVoter())
}

// failureWarnings returns one warning if replicas of this node have failed.
func (mo *monitor) failureWarnings() []Warning {
	var failed []*group
	var reason error
	for id := range mo.Directory().Groups() {
		if g := mo.group(id); g != nil {
			if failure := g.failure.Load(); failure != nil {
				failed, reason = append(failed, g), *failure
			}
		}
	}
	if len(failed) == 0 {
		return nil
	}
	which := failed[len(failed)-1].id.String()
	if len(failed) > 1 {
		which += fmt.Sprintf(" and %d more", len(failed)-1)
	}
	text := fmt.Sprintf("%s has taken its replica of %s out of service (%v)", mo.cfg.Node, which, reason)
	action := "repair that; the node then starts the replica again within about a minute"
	if errors.Is(reason, cloakroom.ErrMemoryFull) {
		action = "raise memory.limit on that node, and restart it"
	}
	return []Warning{{Kind: WarnReplicaStopped, Text: text, Action: action}}
}

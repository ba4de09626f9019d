package cluster

import (
	"context"
	"errors"
	"fmt"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wal"
)

// A replica that fails is started again, and looks sound until it reaches the entry at which
// it failed. So the node remembers the failure until the replica has caught up with its
// leader. Meanwhile the replica reports no progress, and no node relies on it.

// WarnReplicaStopped is the kind of the [Warning] about such a replica.
const WarnReplicaStopped = "replica-stopped"

// fail records why this node's replica stopped or did not start.
func (k *keeping) fail(reason error) {
	k.g.failure.Store(&reason)
	k.catchUpTo = 0
}

// failToStart is fail for the errors after which the same replica is tried again.
func (k *keeping) failToStart(err error) {
	if !errors.Is(err, wal.ErrDamaged) && !errors.Is(err, wal.ErrNone) && !errors.Is(err, cloakroom.ErrConflict) {
		k.fail(err)
	}
}

// trackFailure records the failure of m, or clears one that is over. m and want may be nil.
func (k *keeping) trackFailure(ctx context.Context, m *member, want *directory.ReplicaInfo) {
	switch {
	case m != nil && m.replica.Parked() != nil:
		k.fail(m.replica.Parked())
	case k.g.failure.Load() == nil:
	case m == nil && want == nil && k.again.ID == "" && k.movedAway(), m != nil && k.caughtUp(ctx, m):
		k.g.failure.Store(nil)
	}
}

// movedAway reports whether the group has all its voters on other nodes. Until then this node may
// get the next replica, which would fail like the last.
func (k *keeping) movedAway() bool {
	view := k.Directory()
	info, _ := view.Group(k.g.id)
	elsewhere := 0
	for _, r := range info.Replicas {
		if r.State == directory.Voter && r.Node != k.cfg.Node {
			elsewhere++
		}
	}
	return elsewhere >= view.Wanted()
}

// caughtUp reports whether m has applied all that its leader had committed after the failure.
func (k *keeping) caughtUp(ctx context.Context, m *member) bool {
	if leader, known := m.replica.Leader(); k.catchUpTo == 0 && known && leader.ID != m.self.ID {
		if p, err := k.router.progress(ctx, k.g, k.router.nodeOf(leader.ID), leader.ID); err == nil {
			k.catchUpTo = p.Commit
		}
	}
	_, leads := m.replica.Lead()
	return leads || k.catchUpTo > 0 && m.replica.Progress().Applied >= k.catchUpTo
}

// reliable reports whether others may count on m. A replica without a vote needs to report
// its progress to be added to its group, and nobody counts on it.
func (g *group) reliable(m *member) bool {
	return m.serves() && (g.failure.Load() == nil || !m.votes())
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

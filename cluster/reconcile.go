package cluster

import (
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/placement"
	"cloakroom/cluster/replica"
)

// reconciler moves replicas, votes and leaderships to where the directory wants them.
type reconciler struct {
	*groups
	tracker       *tracker
	net           *network
	router        *router
	monitor       *monitor
	dirClient     *dirClient
	replicas      *replicas
	joiner        *joiner
	recoverer     *recoverer
	leaderChanged func() // called when the leader of a shard with a local replica changes

	// These pure functions decide, and the reconciler carries out their steps.
	votePolicy func(*directory.View, placement.Health, directory.GroupID) (int, voteRank)
	nextMoves  func(*directory.GroupInfo, []replica.Member, bool, int, voteRank) []move
	nextLead   func(*directory.View, placement.Health, map[directory.GroupID]string, map[directory.GroupID]bool) (placement.Transfer, bool)

	// Only the directory's reconcileLoop uses these; see reconcilePlacement.
	missing      placement.Step // the step that would add a missing directory replica, if any
	missingSince int64          // tick
	ledTerm      uint64         // in which this node last led the directory
	ledSince     int64          // the tick at which that leadership began
}

// reconcileLoop reconciles one group until the cluster closes. It starts and stops the local
// replica as the directory says (reconcile_replica.go). While that replica leads, it also changes
// the group's Raft members (reconcile_members.go). Each group has its own goroutine, so that a
// slow group delays no other.
//
// A pass runs whenever the view, the local replica or its leader changes, and once a tick.
func (rec *reconciler) reconcileLoop(g *group) {
	ctx := rec.ctx
	k := &groupReconciler{reconciler: rec, g: g}
	defer k.closePaused()
	defer k.seeding.closeCopy()
	var tasks chan func() error
	if g.id == directory.DirectoryGroup {
		tasks = rec.recoverer.directoryTasks
	}
	for {
		memberChanged, leaderChanged := g.watch()
		views, tick := rec.views.changed.Wait(), rec.ticks.Wait()
		k.trackLeader()
		again := min(k.reconcileReplica(ctx), rec.reconcileMembers(ctx, g))
		if g.id == directory.DirectoryGroup {
			k.reviewConnections()
			again = min(again, rec.recoverer.restartLostShards(ctx), rec.reconcilePlacement(ctx))
		}
		timer := time.NewTimer(again)
		select {
		case <-timer.C:
		case <-memberChanged:
		case <-leaderChanged:
		case <-views:
		case <-tick:
		case do := <-tasks:
			if do() == nil {
				*k = groupReconciler{reconciler: rec, g: g} // the recovery has replaced the replica
			}
		case <-ctx.Done():
			timer.Stop()
			return
		}
		timer.Stop()
	}
}

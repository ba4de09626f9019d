package cluster

import (
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/placement"
	"cloakroom/cluster/replica"
)

// keeper brings replicas, votes and leads to where the directory wants them.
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
	leaderChanged func() // of a shard that has a replica here

	// Pure functions decide, and the keeper carries their steps out.
	votePolicy func(*directory.View, placement.Sight, directory.GroupID) (int, voteRank)
	nextMoves  func(*directory.GroupInfo, []replica.Member, bool, int, voteRank) []move
	nextLead   func(*directory.View, placement.Sight, map[directory.GroupID]string, map[directory.GroupID]bool) (placement.Transfer, bool)

	// Only the goroutine that tends the directory uses these; see plan.
	missing      placement.Step // the replica of the directory that is missing, if any
	missingSince int64          // tick
	ledTerm      uint64         // in which this node last led the directory
	ledSince     int64          // the tick at which that began
}

// tend looks after one group until the cluster closes: it starts and ends this
// node's replica as the directory says (keep_replica.go), and while that replica leads
// it brings the group's members to what the directory says (keep_members.go). One
// goroutine for each group, so that a slow one holds up no other.
//
// It looks again whenever the directory, the replica or its leader changes,
// and once a second.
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
				*k = groupReconciler{reconciler: rec, g: g} // it is another replica
			}
		case <-ctx.Done():
			timer.Stop()
			return
		}
		timer.Stop()
	}
}

package cluster

import (
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/placement"
	"cloakroom/cluster/replica"
)

// keeper brings replicas, votes and leads to where the directory wants them.
type keeper struct {
	*groups
	pulse         *pulse
	net           *network
	router        *router
	monitor       *monitor
	registrar     *registrar
	replicas      *replicas
	joiner        *joiner
	recoverer     *recoverer
	leaderChanged func() // of a shard that has a replica here

	// Pure functions decide, and the keeper carries their steps out.
	votes     func(*directory.View, placement.Sight, directory.GroupID) (int, fitness)
	nextMoves func(*directory.GroupInfo, []replica.Member, bool, int, fitness) []move
	nextLead  func(*directory.View, placement.Sight, map[directory.GroupID]string, map[directory.GroupID]bool) (placement.Transfer, bool)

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
func (kp *keeper) tend(g *group) {
	ctx := kp.ctx
	k := &keeping{keeper: kp, g: g}
	defer k.forget()
	defer k.sowing.drop()
	var errands chan func() error
	if g.id == directory.DirectoryGroup {
		errands = kp.recoverer.errands
	}
	for {
		mine, its := g.news()
		views, tick := kp.views.changed.Wait(), kp.ticks.Wait()
		k.follow()
		again := min(k.keep(ctx), kp.drive(ctx, g))
		if g.id == directory.DirectoryGroup {
			k.review()
			again = min(again, kp.recoverer.refound(ctx), kp.plan(ctx))
		}
		timer := time.NewTimer(again)
		select {
		case <-timer.C:
		case <-mine:
		case <-its:
		case <-views:
		case <-tick:
		case do := <-errands:
			if do() == nil {
				*k = keeping{keeper: kp, g: g} // it is another replica
			}
		case <-ctx.Done():
			timer.Stop()
			return
		}
		timer.Stop()
	}
}

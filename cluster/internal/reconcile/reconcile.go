// Package reconcile moves replicas, votes and leaderships to where the directory wants them. The owner
// calls [Reconciler.Run] for each group, and each method whose name ends in Loop once,
// each in its own goroutine. They return when the cluster closes. The pure functions of a [Policy] decide, and the
// reconciler carries out their steps.
package reconcile

import (
	"sync/atomic"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/bootstrap"
	"cloakroom/cluster/internal/dirclient"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/network"
	"cloakroom/cluster/internal/replicas"
	"cloakroom/cluster/placement"
	"cloakroom/cluster/replica"
)

// Reconciler moves replicas, votes and leaderships to where the directory wants them.
type Reconciler struct {
	local         *local.Node
	groups        *groups.Table
	net           *network.Network
	dirClient     *dirclient.Client
	replicas      *replicas.Manager
	joiner        *bootstrap.Joiner
	recoverer     *bootstrap.Recoverer
	leaderChanged func()

	Policy Policy

	loader    loader
	reads     readDecisions
	retriedAt atomic.Int64 // the last tick at which a replica that had run out of memory was started

	rebalancing *network.Question[struct{}, bool]
	lastPass    atomic.Pointer[placementPass] // nil unless this node leads the directory

	// Only the directory's Run uses these; see reconcilePlacement.
	missing      placement.Step  // the step that would add a missing directory replica, if any
	missingSince int64           // a tick of this node
	ledTerm      uint64          // term in which this node last led the directory
	ledSince     int64           // the tick at which that leadership began
	built        map[string]bool // IDs of replicas that have caught up but have no vote yet; see findBuilt
	history      moveHistory
}

// Policy holds the pure functions that decide. The reconciler carries out their steps.
type Policy struct {
	Votes    func(*directory.View, placement.Health, directory.GroupID) (int, VoteRank)
	Moves    func(*directory.GroupInfo, []replica.Member, bool, int, VoteRank) []Move
	NextLead func(*directory.View, placement.Health, map[directory.GroupID]string, map[directory.GroupID]bool) (placement.Transfer, bool)
}

// Config configures a [Reconciler].
type Config struct {
	Local         *local.Node
	Groups        *groups.Table
	Net           *network.Network
	DirClient     *dirclient.Client
	Replicas      *replicas.Manager
	Bootstrap     bootstrap.Components
	LeaderChanged func() // called when the leader of a shard with a local replica changes
}

// New returns a reconciler.
func New(cfg Config) *Reconciler {
	rec := &Reconciler{
		local: cfg.Local, groups: cfg.Groups, net: cfg.Net, dirClient: cfg.DirClient, replicas: cfg.Replicas,
		joiner: cfg.Bootstrap.Joiner, recoverer: cfg.Bootstrap.Recoverer, leaderChanged: cfg.LeaderChanged,
		history: moveHistory{backoffs: map[placement.Target]backoff{}},
		Policy:  Policy{Votes: placement.Votes, Moves: pendingMoves, NextLead: placement.NextLead},
	}
	rec.rebalancing = network.NewQuestion(cfg.Net, "rebalancing", rec.serveRebalancing)
	return rec
}

// Run reconciles one group until the cluster closes. It starts and stops the local
// replica as the directory says (replica.go). While that replica leads, it also changes
// the group's Raft members (members.go). Each group has its own goroutine, so that a
// slow group delays no other.
//
// A pass runs whenever the view, the local replica or its leader changes, and once a tick.
func (rec *Reconciler) Run(g *groups.Group) {
	ctx := rec.local.Ctx
	k := &groupReconciler{Reconciler: rec, g: g}
	defer k.closePaused()
	defer k.seeding.closeCopy()
	var tasks <-chan func() error
	if g.ID == directory.DirectoryGroup {
		tasks = rec.recoverer.DirectoryTasks()
	}
	for {
		memberChanged, leaderChanged := g.Watch()
		views, tick := rec.local.Views.Changed(), rec.local.NextTick()
		decided := rec.reads.changed.Wait()
		k.trackLeader()
		again := min(k.reconcileReplica(ctx), rec.reconcileMembers(ctx, g))
		if g.ID == directory.DirectoryGroup {
			k.reviewConnections()
			if rec.recoverer.RestartLostShards(ctx) {
				again = immediately
			}
			again = min(again, rec.reconcilePlacement(ctx))
		}
		timer := time.NewTimer(again)
		select {
		case <-timer.C:
		case <-memberChanged:
		case <-leaderChanged:
		case <-views:
		case <-decided:
		case <-tick:
		case do := <-tasks:
			if do() == nil {
				*k = groupReconciler{Reconciler: rec, g: g} // the recovery has replaced the replica
			}
		case <-ctx.Done():
			timer.Stop()
			return
		}
		timer.Stop()
	}
}

// liveness classifies the nodes for placement, counting silence from the tick since.
func (rec *Reconciler) liveness(view *directory.View, since int64) placement.Health {
	return rec.net.Tracker.Liveness(view, since, rec.net.DeadAfterTicks)
}

const (
	// immediately requests the next reconcile pass without a pause, because a step was taken.
	immediately time.Duration = 0
	// catchUpInterval is how often a replica that is catching up is asked for its position.
	catchUpInterval = 20 * time.Millisecond
	// onNextEvent requests no pass before the next change or tick.
	onNextEvent = time.Hour
)

package reconcile

import (
	"context"
	"errors"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/replicas"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wal"
)

// groupReconciler is the state of one group's Run. Its methods that return a
// time.Duration return the delay until the next pass.
type groupReconciler struct {
	*Reconciler
	g *groups.Group

	listedID string               // the local replica that the directory was last seen to list
	nodes    []directory.NodeInfo // the nodes at the last reviewConnections

	startedAt     int64 // tick of the last start
	quickFailures int   // consecutive runs of the replica that failed soon after their start

	catchUpTo uint64 // the index that a replica must apply after a failure; 0: not known yet

	leaderlessTicks int   // consecutive ticks without a known leader of the directory
	checkedAt       int64 // the last tick that findDirectoryLeader counted
	joinRequests    int   // calls of requestJoinAtVoters

	leader string // replica ID of the group's leader

	seeding seeding

	toRestart replica.Identity // a parked or migrated replica to restart from its intact log on disk
	paused    *groups.Member   // a replica whose log is being written to disk; see writeToDisk
}

// trackLeader triggers a lease renewal when the shard's leader has changed. If the local replica
// has become the leader, it records the time in the replica's lease table.
func (gr *groupReconciler) trackLeader() {
	m := gr.g.Member()
	if m == nil || m.Machine == nil {
		return // no replica, or the directory
	}
	if node := gr.net.Router.LeaderNode(gr.g, m); node != "" {
		gr.g.SetLeaderHint(node) // for the time when this node no longer has a replica
	}
	leader := ""
	if term, ok := m.Replica.Lead(); ok {
		m.Granted.Lead(term, gr.local.Uptime())
		leader = m.Self.ID
	} else if id, known := m.Replica.Leader(); known && id.ID != m.Self.ID {
		leader = id.ID
	}
	if leader != gr.leader {
		gr.leader = leader
		gr.leaderChanged()
	}
}

// reconcileReplica starts, stops or replaces the local replica as the directory says. It returns
// the delay until the next pass.
func (gr *groupReconciler) reconcileReplica(ctx context.Context) time.Duration {
	g := gr.g
	if gr.local.Alone() {
		return onNextEvent // without other nodes the placement never changes
	}
	if g.ID == directory.DirectoryGroup && gr.local.RolledBack() {
		gr.groups.StopMember(g)
		return onNextEvent
	}
	if gr.groups.DiskFault() != nil && gr.replicas.CheckFolder() != nil {
		return onNextEvent // the folder may have been moved; a new replica would recreate it, and block moving it back
	}
	// The generation and the wanted replica must come from the same view. Otherwise the replica of a
	// new generation could start in the old one, and be stopped for good with it.
	view := gr.local.Directory()
	gr.syncGeneration(view)
	gr.dropReadReplica(ctx, view)
	m := g.Member()
	want, listed := gr.replicas.Wanted(view, g, m)
	gr.trackFailure(ctx, m, want)
	if id := gr.seeding.seededID; id != "" && (want == nil || want.ID != id) {
		gr.seeding.closeCopy() // that replica will not start
	}
	if m == nil {
		return gr.startMissing(ctx, view, want)
	}
	if listed && gr.listedID != m.Self.ID {
		gr.listedID = m.Self.ID
		if g.ID == directory.DirectoryGroup {
			gr.joiner.MarkListed(m.Self.ID)
		}
	}
	switch {
	case !m.InService():
		return gr.handleParked(ctx, m)
	case gr.isObsolete(m.Self.ID, want, listed, g.ID != directory.DirectoryGroup || m.IsVoter()):
		gr.replicas.DestroyMember(g, replicas.ErrReplicaLeft)
		return immediately
	case g.ID == directory.DirectoryGroup:
		return gr.findDirectoryLeader(ctx, m)
	case view.IsReadReplica(g.ID, m.Self.ID):
		return onNextEvent // placement replaces it if its log should be on disk
	case seedOf(view, g.ID) != nil && want != nil && want.State == directory.Voter:
		return gr.reportSeeded(ctx, m.Self.ID)
	}
	return gr.migrateToDisk(ctx, view, m)
}

// isObsolete reports whether the local replica id must be destroyed, because the directory has
// dropped it or wants another one here. A listed voter keeps running until its group has removed
// it, and its successor waits: with another voter down, the removal needs its vote. A directory
// replica that has lost its vote gets no more updates, so it is obsolete immediately.
func (gr *groupReconciler) isObsolete(id string, want *directory.ReplicaInfo, listed, votes bool) bool {
	if want != nil && want.ID != id {
		return !listed || !votes
	}
	return gr.listedID == id && !listed
}

// reviewConnections closes the connections of ended incarnations when the list of nodes changes.
func (gr *groupReconciler) reviewConnections() {
	if gr.local.Alone() {
		return
	}
	if nodes := gr.local.Directory().Nodes; !slices.Equal(nodes, gr.nodes) {
		gr.nodes = nodes
		gr.net.Review()
	}
}

// startMissing starts a local replica for a group that has none, if one is due. For the directory
// it creates one itself, because without that replica no new view could assign one.
func (gr *groupReconciler) startMissing(ctx context.Context, view *directory.View, want *directory.ReplicaInfo) time.Duration {
	if gr.paused != nil {
		return gr.writeToDisk(ctx)
	}
	if gr.toRestart.ID != "" {
		if _, _, ok := view.Replica(gr.toRestart.ID); !ok && gr.listedID == gr.toRestart.ID && gr.g.ID != directory.DirectoryGroup {
			return gr.cancelRestart() // the replica was dropped in the meantime
		}
		return gr.restart(ctx)
	}
	if left := gr.replicas.LeavingOnDisk(view, gr.g); left != nil {
		gr.listedID = left.ID // so that isObsolete notices if the directory drops it before the next pass
		return gr.startFromDisk(ctx, left)
	}
	if want != nil && gr.g.ID != directory.DirectoryGroup {
		gr.listedID = want.ID
	}
	switch {
	case want != nil && !gr.reads.mayStart(gr.g.ID, want):
		return onNextEvent
	case want != nil && want.State == directory.Voter && gr.g.ID != directory.DirectoryGroup && (!want.Durable || seedOf(view, gr.g.ID) != nil):
		return gr.seedShard(ctx, view, want) // only a shard's first replica is a voter before it has a log
	case want != nil && want.Durable && gr.g.ID != directory.DirectoryGroup:
		return gr.startFromDisk(ctx, want)
	case want != nil && want.State == directory.Voter:
		return onNextEvent // a directory voter whose log is not here must not start empty
	case want != nil:
		return gr.start(replica.Identity{ID: want.ID, Addr: want.Address})
	case gr.g.ID == directory.DirectoryGroup:
		return gr.rejoin(ctx)
	}
	return onNextEvent
}

// cancelRestart gives up the restart of a replica that its shard has dropped.
func (gr *groupReconciler) cancelRestart() time.Duration {
	id := gr.toRestart.ID
	gr.toRestart = replica.Identity{}
	gr.replicas.MarkUsed(id)
	return immediately
}

// start starts a replica that waits for its leader to contact it.
func (gr *groupReconciler) start(self replica.Identity) time.Duration {
	if err := gr.startAndSet(self); err != nil {
		gr.groups.LogFailure(gr.g, "replica not started", err)
		return onNextEvent
	}
	return immediately
}

func (gr *groupReconciler) startAndSet(self replica.Identity) error {
	if gr.awaitsMemory(self.ID) {
		return gr.g.Failure.Load().Err
	}
	m, err := gr.startMember(self)
	gr.startedAt = gr.local.Ticks()
	if errors.Is(err, cloakroom.ErrMemoryFull) {
		gr.countFailure()
	}
	if err != nil {
		gr.failToStart(self.ID, err)
		return err
	}
	gr.groups.SetMember(gr.g, m)
	return nil
}

// restart starts gr.toRestart from its log on disk. While the disk is full that fails, and the
// next pass retries.
func (gr *groupReconciler) restart(ctx context.Context) time.Duration {
	self := gr.toRestart
	err := gr.startAndSet(self)
	if err != nil && !errors.Is(err, wal.ErrDamaged) && !errors.Is(err, wal.ErrNone) {
		gr.groups.LogFailure(gr.g, "replica not started again", err)
		return onNextEvent
	}
	gr.toRestart = replica.Identity{}
	switch {
	case err == nil:
		return immediately
	case gr.g.ID != directory.DirectoryGroup:
		return gr.replaceLostLog(ctx, self.ID, err)
	}
	gr.replicas.MarkUsed(self.ID)
	if err := gr.replicas.SetAside(self.ID, err); err != nil {
		gr.groups.LogFailure(gr.g, "cannot delete the folder of a replica", err)
	}
	return immediately
}

const (
	// stableTicks is how long a replica must run for its failure to reset the backoff.
	stableTicks = 60
	// MaxBackoffTicks is the longest wait before a failed replica is restarted or replaced.
	MaxBackoffTicks = 64
)

// inBackoff reports whether it is too early to replace a parked replica. The wait doubles with each
// quick failure, so that a node that is short of memory is not sent the whole state every second.
func (gr *groupReconciler) inBackoff() bool {
	return gr.local.Ticks()-gr.startedAt < min(int64(1)<<gr.quickFailures-1, MaxBackoffTicks)
}

// countFailure updates the backoff after the replica has failed.
func (gr *groupReconciler) countFailure() {
	if gr.local.Ticks()-gr.startedAt < stableTicks {
		gr.quickFailures = min(gr.quickFailures+1, 10)
	} else {
		gr.quickFailures = 0
	}
}

// handleParked restarts a parked replica if its log on disk is intact, and otherwise removes it so
// that a new one takes its place. The last voter stays parked: a successor could not catch up.
func (gr *groupReconciler) handleParked(ctx context.Context, m *groups.Member) time.Duration {
	// A replica on disk that has run out of memory frees it at once, and waits in awaitsMemory instead.
	urgent := m.Store != nil && gr.ranOutOfMemory(m.Self.ID)
	if gr.inBackoff() && !urgent || m.Store != nil && gr.mayBeLastCopy() {
		return onNextEvent
	}
	if m.Store != nil && m.Replica.Retired() == nil {
		// The log is intact, so restart the same replica: a full disk or a lack of memory is no reason to rebuild it.
		gr.countFailure()
		gr.groups.StopMember(gr.g)
		gr.replicas.UnmarkUsed(m.Self.ID)
		gr.toRestart = m.Self
		return immediately
	}
	if gr.g.ID == directory.DirectoryGroup {
		if len(gr.joiner.VoterAddrs()) > 0 {
			gr.countFailure()
			gr.replicas.DestroyMember(gr.g, errors.New("the replica was parked"))
			return immediately
		}
		return onNextEvent
	}
	err := gr.dirClient.OrderWithTimeout(ctx, &directory.Command{SetReplica: &directory.SetReplica{
		Group: gr.g.ID, ID: m.Self.ID, State: directory.Leaving}})
	if err != nil && !errors.Is(err, cloakroom.ErrNotFound) {
		gr.groups.LogFailure(gr.g, "a replica is out of service and cannot be replaced yet", err)
		return onNextEvent
	}
	gr.countFailure()
	gr.groups.StopMember(gr.g)
	return immediately
}

// rejoin starts a new directory replica. This node gets no new view without one, so it generates
// the identity itself and sends a join request like a new node.
func (gr *groupReconciler) rejoin(ctx context.Context) time.Duration {
	if len(gr.joiner.VoterAddrs()) == 0 {
		return onNextEvent
	}
	self, err := local.NewIdentity(gr.local.Config.Rand)
	if err != nil {
		gr.groups.LogFailure(gr.g, "replica not replaced", err)
		return onNextEvent
	}
	if gr.start(self) == immediately {
		gr.requestJoinAtVoters(ctx, self) // the error is logged, and a later pass asks again
	}
	return onNextEvent
}

// maxLeaderlessTicks is how long the directory may have no known leader before this node asks the
// other voters.
const maxLeaderlessTicks = 3

// findDirectoryLeader sends a join request while the directory has no known leader. The leader may
// have restarted as an incarnation that this node's view does not know and therefore refuses.
func (gr *groupReconciler) findDirectoryLeader(ctx context.Context, m *groups.Member) time.Duration {
	tick := gr.local.Ticks()
	if tick == gr.checkedAt {
		return onNextEvent
	}
	gr.checkedAt = tick
	if _, known := m.Replica.Leader(); known {
		gr.leaderlessTicks = 0
		return onNextEvent
	}
	gr.leaderlessTicks++
	if gr.leaderlessTicks >= maxLeaderlessTicks {
		gr.leaderlessTicks = 0
		if errors.Is(gr.requestJoinAtVoters(ctx, m.Self), replicas.ErrReplicaLeft) && m.Self.ID == gr.listedID {
			gr.replicas.DestroyMember(gr.g, replicas.ErrReplicaLeft)
			return immediately
		}
	}
	return onNextEvent
}

// requestJoinAtVoters sends a join request to each other voter of the directory in turn, until one
// accepts it or reports that the replica has left. Each call begins at another voter, because one whose
// view is as old as this node's accepts a replica that has been dropped.
func (gr *groupReconciler) requestJoinAtVoters(ctx context.Context, self replica.Identity) error {
	var last error
	addrs := gr.joiner.VoterAddrs()
	first := gr.joinRequests
	gr.joinRequests++
	for i := range addrs {
		addr := addrs[(first+i)%len(addrs)]
		last = gr.joiner.RequestJoinAt(ctx, addr, self)
		if last == nil || errors.Is(last, replicas.ErrReplicaLeft) {
			return last
		}
		if ctx.Err() == nil {
			gr.groups.LogFailure(gr.g, "another node does not answer this node's request to rejoin the cluster", last)
		}
	}
	return last
}

// startFromDisk starts a shard replica from its log on disk. If the log is missing or damaged, the
// replica leaves its group: an empty log under the same identity would forget votes and writes.
func (gr *groupReconciler) startFromDisk(ctx context.Context, r *directory.ReplicaInfo) time.Duration {
	d := gr.local.Config.Disk
	if d == nil {
		return onNextEvent // the node is no longer configured with a folder
	}
	_, _, err := wal.Inspect(d.FS, gr.replicas.FolderOf(gr.g.ID, r.ID))
	fresh := errors.Is(err, wal.ErrNone) && r.Incarnation == gr.local.Incarnation && r.ID != gr.seeding.seededID
	if err == nil || fresh {
		if err = gr.startAndSet(replica.Identity{ID: r.ID, Addr: r.Address}); err == nil {
			return immediately
		}
	}
	if !errors.Is(err, wal.ErrNone) && !errors.Is(err, wal.ErrDamaged) {
		gr.groups.LogFailure(gr.g, "replica not started", err)
		return onNextEvent
	}
	return gr.replaceLostLog(ctx, r.ID, err)
}

// replaceLostLog marks a replica with an unusable log as leaving. The directory refuses that for the
// last voter, since a successor could not catch up. That replica and its folder then stay.
func (gr *groupReconciler) replaceLostLog(ctx context.Context, id string, reason error) time.Duration {
	if known := gr.g.Damage.Load(); errors.Is(reason, wal.ErrDamaged) && (known == nil || known.Replica != id) {
		gr.g.Damage.Store(&groups.Failure{Replica: id, Err: reason})
		gr.local.Logger.Warn("the files of a replica are damaged", "group", gr.g.ID.String(), "error", reason)
	}
	err := gr.dirClient.OrderWithTimeout(ctx, &directory.Command{SetReplica: &directory.SetReplica{Group: gr.g.ID, ID: id, State: directory.Leaving}})
	if err != nil && !errors.Is(err, cloakroom.ErrNotFound) {
		gr.g.LogLost.Store(true)
		gr.groups.LogFailure(gr.g, "the log of a replica is gone or damaged, and it cannot be replaced", errors.Join(reason, err))
		return onNextEvent
	}
	gr.local.Logger.Warn("the log of a replica cannot be used; a new replica takes its place", "group", gr.g.ID.String(), "replica", id, "error", reason)
	gr.replicas.MarkUsed(id)
	return immediately
}

package cluster

import (
	"context"
	"errors"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wal"
)

// keeping is what looking after this node's replica of a group remembers.
type groupReconciler struct {
	*reconciler
	g *group

	listedID string               // the replica that the directory was last seen to list
	nodes    []directory.NodeInfo // that connections were last reviewed by

	startedAt     int64 // tick of the last start
	quickFailures int   // lives in a row that ended soon after their start

	catchUpTo uint64 // the index that a replica must apply after a failure; 0: not known yet

	leaderlessTicks int   // ticks in a row without a leader of the directory in sight
	checkedAt       int64 // the tick counted last

	leader string // of the group, a replica's ID

	seeding seeding

	toRestart replica.Identity // parked, with a sound log on disk: it is started again
	paused    *member          // its log is being brought onto the disk; see rewrite
}

// follow asks for a lease when somebody else leads the group than before, and
// notes in a new leader's table when it began to lead.
func (gr *groupReconciler) trackLeader() {
	m := gr.g.member.Load()
	if m == nil || m.machine == nil {
		return // no shard
	}
	if node := gr.router.leaderNode(gr.g, m); node != "" {
		gr.g.setLeaderHint(node) // for when there is no replica here any more
	}
	leader := ""
	if term, ok := m.replica.Lead(); ok {
		m.table.Lead(term, gr.uptime())
		leader = m.self.ID
	} else if id, known := m.replica.Leader(); known && id.ID != m.self.ID {
		leader = id.ID
	}
	if leader != gr.leader {
		gr.leader = leader
		gr.leaderChanged()
	}
}

// keep brings this node's replica to what the directory says and returns when
// to look again.
func (gr *groupReconciler) reconcileReplica(ctx context.Context) time.Duration {
	g := gr.g
	if gr.alone() {
		return onNextEvent // alone: nothing ever changes
	}
	if g.id == directory.DirectoryGroup && gr.rolledBack() {
		gr.stopMember(g)
		return onNextEvent
	}
	// One view for both: with a newer one in between, the replica of a group that
	// begins anew was started in the generation before, and ended for good with it.
	view := gr.Directory()
	gr.syncGeneration(view)
	m := g.member.Load()
	want, listed := gr.replicas.wanted(view, g, m)
	gr.trackFailure(ctx, m, want)
	if m == nil {
		return gr.startMissing(ctx, view, want)
	}
	if listed && gr.listedID != m.self.ID {
		gr.listedID = m.self.ID
		if g.id == directory.DirectoryGroup {
			gr.joiner.markListed(m.self.ID)
		}
	}
	switch {
	case !m.inService():
		return gr.handleParked(ctx, m)
	case gr.isObsolete(m.self.ID, want, listed, g.id != directory.DirectoryGroup || m.isVoter()):
		gr.replicas.destroyMember(g, errReplicaLeft)
		return immediately
	case g.id == directory.DirectoryGroup:
		return gr.findDirectoryLeader(ctx, m)
	case seedOf(view, g.id) != nil && want != nil && want.State == directory.Voter:
		return gr.reportSeeded(ctx, m.self.ID)
	}
	return gr.migrateToDisk(ctx, view, m)
}

// over reports whether the life of this node's replica has come to its end: it was
// dropped, or another stands in its place. One that is listed and still votes stays until
// its group has let it go, and its successor waits: with another voter away there would be
// nobody left to do so. A replica of the directory that has no vote any more hears of
// nothing, and goes immediately.
func (gr *groupReconciler) isObsolete(id string, want *directory.ReplicaInfo, listed, votes bool) bool {
	if want != nil && want.ID != id {
		return !listed || !votes
	}
	return gr.listedID == id && !listed
}

// review has the port cut the connections of lives that are over.
func (gr *groupReconciler) reviewConnections() {
	if gr.alone() {
		return
	}
	if nodes := gr.Directory().Nodes; !slices.Equal(nodes, gr.nodes) {
		gr.nodes = nodes
		gr.net.Review()
	}
}

// begin brings a replica here where there is none. Without one of the
// directory no view would ever name another.
func (gr *groupReconciler) startMissing(ctx context.Context, view *directory.View, want *directory.ReplicaInfo) time.Duration {
	if gr.paused != nil {
		return gr.writeToDisk(ctx)
	}
	if gr.toRestart.ID != "" {
		if _, _, ok := view.Replica(gr.toRestart.ID); !ok && gr.listedID == gr.toRestart.ID && gr.g.id != directory.DirectoryGroup {
			return gr.cancelRestart() // meanwhile
		}
		return gr.restart(ctx)
	}
	if left := gr.replicas.leavingOnDisk(view, gr.g); left != nil {
		gr.listedID = left.ID // it may be dropped before it runs
		return gr.startFromDisk(ctx, left)
	}
	if want != nil && gr.g.id != directory.DirectoryGroup {
		gr.listedID = want.ID
	}
	switch {
	case want != nil && want.State == directory.Voter && gr.g.id != directory.DirectoryGroup && (!want.Durable || seedOf(view, gr.g.id) != nil):
		return gr.seedShard(ctx, view, want) // no other voter was ever started before it was preparing
	case want != nil && want.Durable && gr.g.id != directory.DirectoryGroup:
		return gr.startFromDisk(ctx, want)
	case want != nil && want.State == directory.Voter:
		return onNextEvent // of the directory, and not here: no identity is started empty as a voter
	case want != nil:
		return gr.start(replica.Identity{ID: want.ID, Addr: want.Address})
	case gr.g.id == directory.DirectoryGroup:
		return gr.rejoin(ctx)
	}
	return onNextEvent
}

// dropped gives up a replica that was to be started again, and that its shard has let
// go.
func (gr *groupReconciler) cancelRestart() time.Duration {
	id := gr.toRestart.ID
	gr.toRestart = replica.Identity{}
	gr.replicas.markUsed(id)
	return immediately
}

// start starts a replica that waits to be contacted.
func (gr *groupReconciler) start(self replica.Identity) time.Duration {
	if err := gr.startAndSet(self); err != nil {
		gr.logFailure(gr.g, "replica not started", err)
		return onNextEvent
	}
	return immediately
}

func (gr *groupReconciler) startAndSet(self replica.Identity) error {
	m, err := gr.replicas.startMember(gr.g, self, false)
	if err != nil {
		gr.failToStart(err)
		return err
	}
	gr.startedAt = gr.tickCount.Load()
	gr.setMember(gr.g, m)
	return nil
}

// revive starts a replica that was parked again, from its log on disk. While the
// disk has no room that fails, and is tried again.
func (gr *groupReconciler) restart(ctx context.Context) time.Duration {
	self := gr.toRestart
	err := gr.startAndSet(self)
	if err != nil && !errors.Is(err, wal.ErrDamaged) && !errors.Is(err, wal.ErrNone) {
		gr.logFailure(gr.g, "replica not started again", err)
		return onNextEvent
	}
	gr.toRestart = replica.Identity{}
	switch {
	case err == nil:
		return immediately
	case gr.g.id != directory.DirectoryGroup:
		return gr.replaceLostLog(ctx, self.ID, err)
	}
	gr.replicas.markUsed(self.ID)
	if err := gr.replicas.setAside(self.ID, err); err != nil {
		gr.logFailure(gr.g, "cannot delete the folder of a replica", err)
	}
	return immediately
}

const (
	// soon is how many ticks a replica must live for the next one not to wait.
	stableTicks = 60
	// maxBackoffTicks is the longest that a replica waits for its successor, in ticks.
	maxBackoffTicks = 64
)

// early reports whether it is too early to replace a parked replica. One that
// fails again and again, because memory is short, must not have the whole
// state sent to it once a second: each time it waits twice as long.
func (gr *groupReconciler) inBackoff() bool {
	return gr.tickCount.Load()-gr.startedAt < min(int64(1)<<gr.quickFailures-1, maxBackoffTicks)
}

// replaced counts a life that has ended.
func (gr *groupReconciler) countFailure() {
	if gr.tickCount.Load()-gr.startedAt < stableTicks {
		gr.quickFailures = min(gr.quickFailures+1, 10)
	} else {
		gr.quickFailures = 0
	}
}

// replace sees to it that a parked replica leaves and makes room for a new
// one. The last voter stays as it is: it has nobody to catch up from.
func (gr *groupReconciler) handleParked(ctx context.Context, m *member) time.Duration {
	if gr.inBackoff() {
		return onNextEvent
	}
	if m.store != nil && m.replica.Retired() == nil {
		// Its log is sound: a full disk, or memory that was short, costs nobody a copy.
		gr.countFailure()
		gr.stopMember(gr.g)
		gr.replicas.unmarkUsed(m.self.ID)
		gr.toRestart = m.self
		return immediately
	}
	if gr.g.id == directory.DirectoryGroup {
		if len(gr.joiner.voterAddrs()) > 0 {
			gr.countFailure()
			gr.replicas.destroyMember(gr.g, errors.New("the replica was parked"))
			return immediately
		}
		return onNextEvent
	}
	err := gr.dirClient.orderWithTimeout(ctx, &directory.Command{SetReplica: &directory.SetReplica{
		Group: gr.g.id, ID: m.self.ID, State: directory.Leaving}})
	if err != nil && !errors.Is(err, cloakroom.ErrNotFound) {
		gr.logFailure(gr.g, "a replica is out of service and cannot be replaced yet", err)
		return onNextEvent
	}
	gr.countFailure()
	gr.stopMember(gr.g)
	return immediately
}

// rejoin brings a new replica of the directory here. This node sees no new
// view without one, so it draws the identity itself and knocks like a new node.
func (gr *groupReconciler) rejoin(ctx context.Context) time.Duration {
	if len(gr.joiner.voterAddrs()) == 0 {
		return onNextEvent
	}
	self, err := newIdentity(gr.cfg.Rand)
	if err != nil {
		gr.logFailure(gr.g, "replica not replaced", err)
		return onNextEvent
	}
	if gr.start(self) == immediately {
		gr.requestJoinAtVoters(ctx, self) //nolint:errcheck // it was told, and knocks again
	}
	return onNextEvent
}

// maxLeaderlessTicks is how many ticks the directory may be without a leader in sight
// before its whereabouts are asked for.
const maxLeaderlessTicks = 3

// seek looks for the leader of the directory where the own view may be too
// old to let it in: it came back with a life this node has not heard of.
func (gr *groupReconciler) findDirectoryLeader(ctx context.Context, m *member) time.Duration {
	tick := gr.tickCount.Load()
	if tick == gr.checkedAt {
		return onNextEvent
	}
	gr.checkedAt = tick
	if _, known := m.replica.Leader(); known {
		gr.leaderlessTicks = 0
		return onNextEvent
	}
	if gr.leaderlessTicks++; gr.leaderlessTicks >= maxLeaderlessTicks {
		gr.leaderlessTicks = 0
		if errors.Is(gr.requestJoinAtVoters(ctx, m.self), errReplicaLeft) && m.self.ID == gr.listedID {
			gr.replicas.destroyMember(gr.g, errReplicaLeft)
			return immediately
		}
	}
	return onNextEvent
}

// visit knocks once at every other node that holds a voter of the directory,
// until one answers or knows that the replica has left.
func (gr *groupReconciler) requestJoinAtVoters(ctx context.Context, self replica.Identity) error {
	var last error
	for _, addr := range gr.joiner.voterAddrs() {
		last = gr.joiner.requestJoinAt(ctx, addr, self)
		if last == nil || errors.Is(last, errReplicaLeft) {
			return last
		}
		if ctx.Err() == nil {
			gr.logFailure(gr.g, "another node does not answer this node's request to rejoin the cluster", last)
		}
	}
	return last
}

// startFromDisk starts a replica of a shard from its log on disk. One whose log is gone
// or damaged leaves: an empty one under its name would forget votes and writes.
func (gr *groupReconciler) startFromDisk(ctx context.Context, r *directory.ReplicaInfo) time.Duration {
	d := gr.cfg.Disk
	if d == nil {
		return onNextEvent // its node's file says nothing of a folder any more
	}
	_, _, err := wal.Look(d.FS, d.folderOf(gr.g.id, r.ID))
	fresh := errors.Is(err, wal.ErrNone) && r.Life == gr.life && r.ID != gr.seeding.seededID
	if err == nil || fresh {
		if err = gr.startAndSet(replica.Identity{ID: r.ID, Addr: r.Address}); err == nil {
			return immediately
		}
	}
	if !errors.Is(err, wal.ErrNone) && !errors.Is(err, wal.ErrDamaged) {
		gr.logFailure(gr.g, "replica not started", err)
		return onNextEvent
	}
	return gr.replaceLostLog(ctx, r.ID, err)
}

// lost has a replica leave whose log can't be gone on from. The last voter stays
// as it is, since there is nobody to catch up from, and its folder with it.
func (gr *groupReconciler) replaceLostLog(ctx context.Context, id string, reason error) time.Duration {
	err := gr.dirClient.orderWithTimeout(ctx, &directory.Command{SetReplica: &directory.SetReplica{Group: gr.g.id, ID: id, State: directory.Leaving}})
	if err != nil && !errors.Is(err, cloakroom.ErrNotFound) {
		gr.g.logLost.Store(true)
		gr.logFailure(gr.g, "the log of a replica is gone or damaged, and it cannot be replaced", errors.Join(reason, err))
		return onNextEvent
	}
	gr.cfg.Logger.Warn("the log of a replica cannot be used; a new replica takes its place", "group", gr.g.id.String(), "replica", id, "error", reason)
	gr.replicas.markUsed(id)
	return immediately
}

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
type keeping struct {
	*keeper
	g *group

	known string               // the replica that the directory was last seen to list
	nodes []directory.NodeInfo // that connections were last reviewed by

	since   int64 // tick of the last start
	strikes int   // lives in a row that ended soon after their start

	catchUpTo uint64 // the index that a replica must apply after a failure; 0: not known yet

	silent int   // ticks in a row without a leader of the directory in sight
	last   int64 // the tick counted last

	leader string // of the group, a replica's ID

	sowing sowing

	again   replica.Identity // parked, with a sound log on disk: it is started again
	stopped *member          // its log is being brought onto the disk; see rewrite
}

// follow asks for a lease when somebody else leads the group than before, and
// notes in a new leader's table when it began to lead.
func (k *keeping) follow() {
	m := k.g.member.Load()
	if m == nil || m.machine == nil {
		return // no shard
	}
	if node := k.router.leaderNode(k.g, m); node != "" {
		k.g.remember(node) // for when there is no replica here any more
	}
	leader := ""
	if term, ok := m.replica.Lead(); ok {
		m.table.Lead(term, k.uptime())
		leader = m.self.ID
	} else if id, known := m.replica.Leader(); known && id.ID != m.self.ID {
		leader = id.ID
	}
	if leader != k.leader {
		k.leader = leader
		k.leaderChanged()
	}
}

// keep brings this node's replica to what the directory says and returns when
// to look again.
func (k *keeping) keep(ctx context.Context) time.Duration {
	g := k.g
	if k.alone() {
		return whenever // alone: nothing ever changes
	}
	if g.id == directory.DirectoryGroup && k.rolledBack() {
		k.retire(g)
		return whenever
	}
	// One view for both: with a newer one in between, the replica of a group that
	// begins anew was started in the generation before, and ended for good with it.
	view := k.Directory()
	k.begun(view)
	m := g.member.Load()
	want, listed := k.replicas.wanted(view, g, m)
	k.trackFailure(ctx, m, want)
	if m == nil {
		return k.begin(ctx, view, want)
	}
	if listed && k.known != m.self.ID {
		k.known = m.self.ID
		if g.id == directory.DirectoryGroup {
			k.joiner.listed(m.self.ID)
		}
	}
	switch {
	case !m.serves():
		return k.replace(ctx, m)
	case k.over(m.self.ID, want, listed, g.id != directory.DirectoryGroup || m.votes()):
		k.replicas.dismiss(g, errReplicaLeft)
		return immediately
	case g.id == directory.DirectoryGroup:
		return k.seek(ctx, m)
	case seedOf(view, g.id) != nil && want != nil && want.State == directory.Voter:
		return k.sown(ctx, m.self.ID)
	}
	return k.settle(ctx, view, m)
}

// over reports whether the life of this node's replica has come to its end: it was
// dropped, or another stands in its place. One that is listed and still votes stays until
// its group has let it go, and its successor waits: with another voter away there would be
// nobody left to do so. A replica of the directory that has no vote any more hears of
// nothing, and goes immediately.
func (k *keeping) over(id string, want *directory.ReplicaInfo, listed, votes bool) bool {
	if want != nil && want.ID != id {
		return !listed || !votes
	}
	return k.known == id && !listed
}

// review has the port cut the connections of lives that are over.
func (k *keeping) review() {
	if k.alone() {
		return
	}
	if nodes := k.Directory().Nodes; !slices.Equal(nodes, k.nodes) {
		k.nodes = nodes
		k.net.Review()
	}
}

// begin brings a replica here where there is none. Without one of the
// directory no view would ever name another.
func (k *keeping) begin(ctx context.Context, view *directory.View, want *directory.ReplicaInfo) time.Duration {
	if k.stopped != nil {
		return k.rewrite(ctx)
	}
	if k.again.ID != "" {
		if _, _, there := view.Replica(k.again.ID); !there && k.known == k.again.ID && k.g.id != directory.DirectoryGroup {
			return k.dropped() // meanwhile
		}
		return k.revive(ctx)
	}
	if left := k.replicas.leavingHere(view, k.g); left != nil {
		k.known = left.ID // it may be dropped before it runs
		return k.comeBack(ctx, left)
	}
	if want != nil && k.g.id != directory.DirectoryGroup {
		k.known = want.ID
	}
	switch {
	case want != nil && want.State == directory.Voter && k.g.id != directory.DirectoryGroup && (!want.Durable || seedOf(view, k.g.id) != nil):
		return k.sow(ctx, view, want) // no other voter was ever started before it was preparing
	case want != nil && want.Durable && k.g.id != directory.DirectoryGroup:
		return k.comeBack(ctx, want)
	case want != nil && want.State == directory.Voter:
		return whenever // of the directory, and not here: no identity is started empty as a voter
	case want != nil:
		return k.start(replica.Identity{ID: want.ID, Addr: want.Address})
	case k.g.id == directory.DirectoryGroup:
		return k.rejoin(ctx)
	}
	return whenever
}

// dropped gives up a replica that was to be started again, and that its shard has let
// go.
func (k *keeping) dropped() time.Duration {
	id := k.again.ID
	k.again = replica.Identity{}
	k.replicas.spend(id)
	return immediately
}

// start starts a replica that waits to be contacted.
func (k *keeping) start(self replica.Identity) time.Duration {
	if err := k.bring(self); err != nil {
		k.trouble(k.g, "replica not started", err)
		return whenever
	}
	return immediately
}

func (k *keeping) bring(self replica.Identity) error {
	m, err := k.replicas.startMember(k.g, self, false)
	if err != nil {
		k.failToStart(err)
		return err
	}
	k.since = k.ticked.Load()
	k.seat(k.g, m)
	return nil
}

// revive starts a replica that was parked again, from its log on disk. While the
// disk has no room that fails, and is tried again.
func (k *keeping) revive(ctx context.Context) time.Duration {
	self := k.again
	err := k.bring(self)
	if err != nil && !errors.Is(err, wal.ErrDamaged) && !errors.Is(err, wal.ErrNone) {
		k.trouble(k.g, "replica not started again", err)
		return whenever
	}
	k.again = replica.Identity{}
	switch {
	case err == nil:
		return immediately
	case k.g.id != directory.DirectoryGroup:
		return k.lost(ctx, self.ID, err)
	}
	k.replicas.spend(self.ID)
	if err := k.replicas.setAside(self.ID, err); err != nil {
		k.trouble(k.g, "cannot delete the folder of a replica", err)
	}
	return immediately
}

const (
	// soon is how many ticks a replica must live for the next one not to wait.
	soon = 60
	// maxWait is the longest that a replica waits for its successor, in ticks.
	maxWait = 64
)

// early reports whether it is too early to replace a parked replica. One that
// fails again and again, because memory is short, must not have the whole
// state sent to it once a second: each time it waits twice as long.
func (k *keeping) early() bool {
	return k.ticked.Load()-k.since < min(int64(1)<<k.strikes-1, maxWait)
}

// replaced counts a life that has ended.
func (k *keeping) replaced() {
	if k.ticked.Load()-k.since < soon {
		k.strikes = min(k.strikes+1, 10)
	} else {
		k.strikes = 0
	}
}

// replace sees to it that a parked replica leaves and makes room for a new
// one. The last voter stays as it is: it has nobody to catch up from.
func (k *keeping) replace(ctx context.Context, m *member) time.Duration {
	if k.early() {
		return whenever
	}
	if m.store != nil && m.replica.Retired() == nil {
		// Its log is sound: a full disk, or memory that was short, costs nobody a copy.
		k.replaced()
		k.retire(k.g)
		k.replicas.unspent(m.self.ID)
		k.again = m.self
		return immediately
	}
	if k.g.id == directory.DirectoryGroup {
		if len(k.joiner.others()) > 0 {
			k.replaced()
			k.replicas.dismiss(k.g, errors.New("the replica was parked"))
			return immediately
		}
		return whenever
	}
	err := k.registrar.step(ctx, &directory.Command{SetReplica: &directory.SetReplica{
		Group: k.g.id, ID: m.self.ID, State: directory.Leaving}})
	if err != nil && !errors.Is(err, cloakroom.ErrNotFound) {
		k.trouble(k.g, "a replica is out of service and cannot be replaced yet", err)
		return whenever
	}
	k.replaced()
	k.retire(k.g)
	return immediately
}

// rejoin brings a new replica of the directory here. This node sees no new
// view without one, so it draws the identity itself and knocks like a new node.
func (k *keeping) rejoin(ctx context.Context) time.Duration {
	if len(k.joiner.others()) == 0 {
		return whenever
	}
	self, err := newIdentity(k.cfg.Rand)
	if err != nil {
		k.trouble(k.g, "replica not replaced", err)
		return whenever
	}
	if k.start(self) == immediately {
		k.visit(ctx, self) //nolint:errcheck // it was told, and knocks again
	}
	return whenever
}

// maxSilence is how many ticks the directory may be without a leader in sight
// before its whereabouts are asked for.
const maxSilence = 3

// seek looks for the leader of the directory where the own view may be too
// old to let it in: it came back with a life this node has not heard of.
func (k *keeping) seek(ctx context.Context, m *member) time.Duration {
	tick := k.ticked.Load()
	if tick == k.last {
		return whenever
	}
	k.last = tick
	if _, known := m.replica.Leader(); known {
		k.silent = 0
		return whenever
	}
	if k.silent++; k.silent >= maxSilence {
		k.silent = 0
		if errors.Is(k.visit(ctx, m.self), errReplicaLeft) && m.self.ID == k.known {
			k.replicas.dismiss(k.g, errReplicaLeft)
			return immediately
		}
	}
	return whenever
}

// visit knocks once at every other node that holds a voter of the directory,
// until one answers or knows that the replica has left.
func (k *keeping) visit(ctx context.Context, self replica.Identity) error {
	var last error
	for _, addr := range k.joiner.others() {
		last = k.joiner.knockAt(ctx, addr, self)
		if last == nil || errors.Is(last, errReplicaLeft) {
			return last
		}
		if ctx.Err() == nil {
			k.trouble(k.g, "another node does not answer this node's request to rejoin the cluster", last)
		}
	}
	return last
}

// comeBack starts a replica of a shard from its log on disk. One whose log is gone
// or damaged leaves: an empty one under its name would forget votes and writes.
func (k *keeping) comeBack(ctx context.Context, r *directory.ReplicaInfo) time.Duration {
	d := k.cfg.Disk
	if d == nil {
		return whenever // its node's file says nothing of a folder any more
	}
	_, _, err := wal.Look(d.FS, d.folderOf(k.g.id, r.ID))
	fresh := errors.Is(err, wal.ErrNone) && r.Life == k.life && r.ID != k.sowing.sown
	if err == nil || fresh {
		if err = k.bring(replica.Identity{ID: r.ID, Addr: r.Address}); err == nil {
			return immediately
		}
	}
	if !errors.Is(err, wal.ErrNone) && !errors.Is(err, wal.ErrDamaged) {
		k.trouble(k.g, "replica not started", err)
		return whenever
	}
	return k.lost(ctx, r.ID, err)
}

// lost has a replica leave whose log can't be gone on from. The last voter stays
// as it is, since there is nobody to catch up from, and its folder with it.
func (k *keeping) lost(ctx context.Context, id string, reason error) time.Duration {
	err := k.registrar.step(ctx, &directory.Command{SetReplica: &directory.SetReplica{Group: k.g.id, ID: id, State: directory.Leaving}})
	if err != nil && !errors.Is(err, cloakroom.ErrNotFound) {
		k.g.lost.Store(true)
		k.trouble(k.g, "the log of a replica is gone or damaged, and it cannot be replaced", errors.Join(reason, err))
		return whenever
	}
	k.cfg.Logger.Warn("the log of a replica cannot be used; a new replica takes its place", "group", k.g.id.String(), "replica", id, "error", reason)
	k.replicas.spend(id)
	return immediately
}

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
	c *Cluster
	g *group

	known string               // the replica that the directory was last seen to list
	nodes []directory.NodeInfo // that connections were last reviewed by

	since   int64 // tick of the last start
	strikes int   // lives in a row that ended soon after their start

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
	if node := k.c.leaderNode(k.g, m); node != "" {
		k.g.remember(node) // for when there is no replica here any more
	}
	leader := ""
	if term, ok := m.replica.Lead(); ok {
		m.table.Lead(term, k.c.uptime())
		leader = m.self.ID
	} else if id, known := m.replica.Leader(); known && id.ID != m.self.ID {
		leader = id.ID
	}
	if leader != k.leader {
		k.leader = leader
		k.c.leases.wanted.Ring()
	}
}

// keep brings this node's replica to what the directory says and returns when
// to look again.
func (k *keeping) keep(ctx context.Context) time.Duration {
	c, g := k.c, k.g
	if c.net == nil {
		return whenever // alone: nothing ever changes
	}
	// One view for both: with a newer one in between, the replica of a group that
	// begins anew was started in the generation before, and ended for good with it.
	view := c.Directory()
	k.begun(view)
	m := g.member.Load()
	want, listed := c.wanted(view, g, m)
	if m == nil {
		return k.begin(ctx, view, want)
	}
	if listed && k.known != m.self.ID {
		k.known = m.self.ID
		if g.id == directory.DirectoryGroup {
			c.listedID.Store(&m.self.ID)
		}
	}
	switch {
	case !m.serves():
		return k.replace(ctx, m)
	case k.over(m.self.ID, want, listed, g.id != directory.DirectoryGroup || m.votes()):
		c.dismiss(g, "the directory has it no more")
		return atOnce
	case g.id == directory.DirectoryGroup:
		return k.seek(ctx, m)
	case seedOf(view, g.id) != nil && want != nil && want.State == directory.Voter:
		return k.sown(ctx, m.self.ID)
	}
	return k.settle(ctx, view, m)
}

// over reports whether the life of this node's replica has come to its end: it
// was dropped, or another stands in its place. One that is listed and still
// votes stays until its group has let it go, and its successor waits: with
// another voter away there would be nobody left to do so. A replica of the
// directory that has no vote any more hears of nothing, and goes at once.
func (k *keeping) over(id string, want *directory.ReplicaInfo, listed, votes bool) bool {
	if want != nil && want.ID != id {
		return !listed || !votes
	}
	return k.known == id && !listed
}

// review has the port cut the connections of lives that are over.
func (k *keeping) review() {
	if k.c.net == nil {
		return
	}
	if nodes := k.c.Directory().Nodes; !slices.Equal(nodes, k.nodes) {
		k.nodes = nodes
		k.c.net.Review()
	}
}

// wanted returns the replica of g that this life of the node should have, nil
// if none, and whether the directory lists m in any state. A replica that ran
// here before m is not wanted any more: the view is old, as it is while a
// replica of the directory that this node drew itself has yet to be listed.
func (c *Cluster) wanted(view *directory.View, g *group, m *member) (want *directory.ReplicaInfo, listed bool) {
	info, _ := view.Group(g.id)
	for i := range info.Replicas {
		r := &info.Replicas[i]
		mine := m != nil && r.ID == m.self.ID
		listed = listed || mine
		if r.Node == c.cfg.Node && r.State != directory.Leaving && (mine || c.hasLog(g.id, r) && !c.isSpent(r.ID)) {
			want = r
		}
	}
	return want, listed
}

// hasLog reports whether the log of a replica of this node can be here: it is of
// this life, or that of a shard on disk. The directory's was looked for when the
// node started.
func (c *Cluster) hasLog(g directory.GroupID, r *directory.ReplicaInfo) bool {
	return r.Life == c.life || r.Durable && g != directory.DirectoryGroup
}

// leavingHere returns a replica that is to leave its shard and has its log on this
// node's disk, nil if there is none: it votes until its group has let it go.
func (c *Cluster) leavingHere(view *directory.View, g *group) *directory.ReplicaInfo {
	info, _ := view.Group(g.id)
	for i := range info.Replicas {
		r := &info.Replicas[i]
		if r.Node != c.cfg.Node || r.State != directory.Leaving || !r.Durable || c.cfg.Disk == nil || g.id == directory.DirectoryGroup || c.isSpent(r.ID) {
			continue
		}
		if _, _, err := wal.Look(c.cfg.Disk.FS, c.cfg.Disk.folderOf(g.id, r.ID)); err == nil {
			return r
		}
	}
	return nil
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
	if left := k.c.leavingHere(view, k.g); left != nil {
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
	k.c.spend(id)
	return atOnce
}

// start starts a replica that waits to be contacted.
func (k *keeping) start(self replica.Identity) time.Duration {
	if err := k.bring(self); err != nil {
		k.c.trouble(k.g, "replica not started", err)
		return whenever
	}
	return atOnce
}

func (k *keeping) bring(self replica.Identity) error {
	m, err := k.c.startMember(k.g, self, false)
	if err != nil {
		return err
	}
	k.since = k.c.ticked.Load()
	k.c.seat(k.g, m)
	return nil
}

// revive starts a replica that was parked again, from its log on disk. While the
// disk has no room that fails, and is tried again.
func (k *keeping) revive(ctx context.Context) time.Duration {
	self := k.again
	err := k.bring(self)
	if err != nil && !errors.Is(err, wal.ErrDamaged) && !errors.Is(err, wal.ErrNone) {
		k.c.trouble(k.g, "replica not started again", err)
		return whenever
	}
	k.again = replica.Identity{}
	switch {
	case err == nil:
		return atOnce
	case k.g.id != directory.DirectoryGroup:
		return k.lost(ctx, self.ID, err)
	}
	k.c.spend(self.ID)
	if err := k.c.setAside(self.ID, err); err != nil {
		k.c.trouble(k.g, "folder of a replica not taken away", err)
	}
	return atOnce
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
	return k.c.ticked.Load()-k.since < min(int64(1)<<k.strikes-1, maxWait)
}

// replaced counts a life that has ended.
func (k *keeping) replaced() {
	if k.c.ticked.Load()-k.since < soon {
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
		k.c.retire(k.g)
		k.c.unspent(m.self.ID)
		k.again = m.self
		return atOnce
	}
	if k.g.id == directory.DirectoryGroup {
		if len(k.c.others()) > 0 {
			k.replaced()
			k.c.dismiss(k.g, "the replica was parked")
			return atOnce
		}
		return whenever
	}
	err := k.c.step(ctx, &directory.Command{SetReplica: &directory.SetReplica{
		Group: k.g.id, ID: m.self.ID, State: directory.Leaving}})
	if err != nil && !errors.Is(err, cloakroom.ErrNotFound) {
		k.c.trouble(k.g, "parked replica stays", err)
		return whenever
	}
	k.replaced()
	k.c.retire(k.g)
	return atOnce
}

// rejoin brings a new replica of the directory here. This node sees no new
// view without one, so it draws the identity itself and knocks like a new node.
func (k *keeping) rejoin(ctx context.Context) time.Duration {
	if len(k.c.others()) == 0 {
		return whenever
	}
	self, err := newIdentity(k.c.cfg.Rand)
	if err != nil {
		k.c.trouble(k.g, "replica not replaced", err)
		return whenever
	}
	if k.start(self) == atOnce {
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
	tick := k.c.ticked.Load()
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
			k.c.dismiss(k.g, "the replica has left the directory, and was not told")
			return atOnce
		}
	}
	return whenever
}

// visit knocks once at every other node that holds a voter of the directory,
// until one answers or knows that the replica has left.
func (k *keeping) visit(ctx context.Context, self replica.Identity) error {
	var last error
	for _, addr := range k.c.others() {
		last = k.c.knockAt(ctx, addr, self)
		if last == nil || errors.Is(last, errReplicaLeft) {
			return last
		}
		if ctx.Err() == nil {
			k.c.trouble(k.g, "directory not found", last)
		}
	}
	return last
}

// others returns the addresses of the nodes with a voter of the directory, but
// for this one.
func (c *Cluster) others() []string {
	var addrs []string
	_, voters := directoryVoters(c.Directory())
	for _, m := range voters {
		if m.Node != c.cfg.Node {
			addrs = append(addrs, m.NodeAddress)
		}
	}
	return addrs
}

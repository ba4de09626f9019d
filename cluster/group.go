package cluster

import (
	"context"
	"sync/atomic"

	"cloakroom"
	"cloakroom/cluster/bell"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/replica"
)

// group is one Raft group as this node sees it.
type group struct {
	logLost    atomic.Bool // the log of this node's replica, which can't be replaced
	id         directory.GroupID
	generation atomic.Uint32 // grows when the group begins anew

	failure atomic.Pointer[error] // why this node's replica failed, until it has caught up again

	member       atomic.Pointer[member] // the replica that lives here; nil: none
	changed      bell.Bell              // rings when member changes
	lastLeader   atomic.Pointer[string] // the node that led when last heard of; nil: unknown
	leaderSeenAt atomic.Int64           // the last tick with a sign of a leader; see router.down

	// patience ends the wait to learn whether an entry was committed after its
	// leader was deposed: fail is called in a crash and at the end.
	outcomeCtx     context.Context
	cancelOutcomes context.CancelFunc

	failureLog failureLog // only the goroutine that tends the group uses it
}

// newGroup makes a group without a replica.
func newGroup(id directory.GroupID, generation uint32) *group {
	g := &group{id: id}
	g.outcomeCtx, g.cancelOutcomes = context.WithCancel(context.Background())
	g.generation.Store(generation)
	return g
}

// lead returns the local replica if it leads, and its term.
func (g *group) lead() (*member, uint64) {
	m := g.member.Load()
	if m == nil {
		return nil, 0
	}
	term, ok := m.replica.Lead()
	if !ok {
		return nil, 0
	}
	return m, term
}

// still reports whether m leads in that term.
func (g *group) stillLeads(m *member, term uint64) bool {
	now, ok := m.replica.Lead()
	return ok && now == term && g.member.Load() == m
}

// news returns two channels, of which one is closed when the local replica,
// or what it knows of its leader, changes. The second may be nil.
func (g *group) watch() (memberChanged, leaderChanged <-chan struct{}) {
	memberChanged = g.changed.Wait()
	if m := g.member.Load(); m != nil {
		leaderChanged = m.replica.Changed()
	}
	return memberChanged, leaderChanged
}

// remember notes which node led.
func (g *group) setLeaderHint(node string) {
	if now := g.lastLeader.Load(); now == nil || *now != node {
		led := node // so that only a change allocates
		g.lastLeader.Store(&led)
	}
}

// leader returns the identity of the leader as far as the local replica knows.
func (g *group) leader() (replica.Identity, bool) {
	m := g.member.Load()
	if m == nil {
		return replica.Identity{}, false
	}
	return m.replica.Leader()
}

// leaderHint returns the replica ID of a group's leader, "" if unknown.
func (g *group) leaderHint() string {
	id, _ := g.leader()
	return id.ID
}

// groupID is a group as messages number it.
func groupID(number uint32) directory.GroupID { return directory.GroupID(number) }

// shard is the group of one data shard.
type shard struct {
	*group
	shard cloakroom.ShardID
}

func newShard(id cloakroom.ShardID, generation uint32) *shard {
	return &shard{newGroup(directory.ShardGroup(id), generation), id}
}

// index returns where the entry at i stands in the shard's history.
func (s *shard) index(i uint64) cloakroom.Index {
	return cloakroom.Index{Shard: s.shard, Generation: s.generation.Load(), Index: i}
}

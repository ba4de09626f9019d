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
	logLost    atomic.Bool // the local replica's log is lost, and the replica cannot be replaced
	id         directory.GroupID
	generation atomic.Uint32 // grows when the group starts over

	failure atomic.Pointer[error] // why this node's replica failed, until it has caught up again

	member       atomic.Pointer[member] // the local replica, or nil
	changed      bell.Bell              // rings when member changes
	lastLeader   atomic.Pointer[string] // the last node known to lead, or nil
	leaderSeenAt atomic.Int64           // the last tick with a sign of a leader; see router.down

	// outcomeCtx limits the wait for the outcome of an entry whose leader was deposed. Kill and
	// Close call cancelOutcomes.
	outcomeCtx     context.Context
	cancelOutcomes context.CancelFunc

	failureLog failureLog // used only by the group's reconcileLoop
}

// newGroup returns a group without a local replica.
func newGroup(id directory.GroupID, generation uint32) *group {
	g := &group{id: id}
	g.outcomeCtx, g.cancelOutcomes = context.WithCancel(context.Background())
	g.generation.Store(generation)
	return g
}

// lead returns the local replica and its term if it leads, and nil otherwise.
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

// stillLeads reports whether m is still the group's local replica and leads in term.
func (g *group) stillLeads(m *member, term uint64) bool {
	now, ok := m.replica.Lead()
	return ok && now == term && g.member.Load() == m
}

// watch returns two channels. The first is closed when the local replica is replaced, and the
// second when that replica's leader, members or state change. Without a replica the second is nil.
func (g *group) watch() (memberChanged, leaderChanged <-chan struct{}) {
	memberChanged = g.changed.Wait()
	if m := g.member.Load(); m != nil {
		leaderChanged = m.replica.Changed()
	}
	return memberChanged, leaderChanged
}

// setLeaderHint records node as the group's last known leader.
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

// groupID converts the group number of a wire message.
func groupID(number uint32) directory.GroupID { return directory.GroupID(number) }

// shard is the group of one data shard.
type shard struct {
	*group
	shard cloakroom.ShardID
}

func newShard(id cloakroom.ShardID, generation uint32) *shard {
	return &shard{newGroup(directory.ShardGroup(id), generation), id}
}

// index qualifies log index i with the shard and its generation.
func (s *shard) index(i uint64) cloakroom.Index {
	return cloakroom.Index{Shard: s.shard, Generation: s.generation.Load(), Index: i}
}

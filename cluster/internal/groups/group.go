package groups

import (
	"context"
	"sync/atomic"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/notify"
	"cloakroom/cluster/replica"
)

// Group is one Raft group as this node sees it.
type Group struct {
	LogLost    atomic.Bool // the local replica's log is lost, and the replica cannot be replaced
	ID         directory.GroupID
	Generation atomic.Uint32 // grows when the group starts over

	Failure atomic.Pointer[Failure] // set from a failure of this node's replica until it has caught up again
	Damage  atomic.Pointer[Failure] // the last replica of this node whose files were found damaged

	member       atomic.Pointer[Member] // the local replica, or nil
	changed      notify.Notifier        // notified when member changes
	lastLeader   atomic.Pointer[string] // the last node known to lead, or nil
	LeaderSeenAt atomic.Int64           // the last tick with a sign of a leader; see network.Router.Down

	// OutcomeCtx limits the wait for the outcome of an entry whose leader was deposed. Kill and
	// Close call CancelOutcomes.
	OutcomeCtx     context.Context
	CancelOutcomes context.CancelFunc

	failureLog failureLog // used only by the goroutine that reconciles the group
}

// Failure is why a replica has stopped, or has not started.
type Failure struct {
	Replica string // its ID
	Err     error
}

// newGroup returns a group without a local replica.
func newGroup(id directory.GroupID, generation uint32) *Group {
	g := &Group{ID: id}
	g.OutcomeCtx, g.CancelOutcomes = context.WithCancel(context.Background())
	g.Generation.Store(generation)
	return g
}

// Member returns the local replica, or nil.
func (g *Group) Member() *Member { return g.member.Load() }

// Lead returns the local replica and its term if it leads, and nil otherwise.
func (g *Group) Lead() (*Member, uint64) {
	m := g.Member()
	if m == nil {
		return nil, 0
	}
	term, ok := m.Replica.Lead()
	if !ok {
		return nil, 0
	}
	return m, term
}

// StillLeads reports whether m is still the group's local replica and leads in term.
func (g *Group) StillLeads(m *Member, term uint64) bool {
	now, ok := m.Replica.Lead()
	return ok && now == term && g.Member() == m
}

// Watch returns two channels. The first is closed when the local replica is replaced, and the
// second when that replica's leader, members or state change. Without a replica the second is nil.
func (g *Group) Watch() (memberChanged, leaderChanged <-chan struct{}) {
	memberChanged = g.changed.Wait()
	if m := g.Member(); m != nil {
		leaderChanged = m.Replica.Changed()
	}
	return memberChanged, leaderChanged
}

// SetLeaderHint records node as the group's last known leader.
func (g *Group) SetLeaderHint(node string) {
	if now := g.lastLeader.Load(); now == nil || *now != node {
		led := node // taking the address of node itself would allocate on every call
		g.lastLeader.Store(&led)
	}
}

// LastLeader returns the last node known to lead the group, or "".
func (g *Group) LastLeader() string {
	if node := g.lastLeader.Load(); node != nil {
		return *node
	}
	return ""
}

// Leader returns the identity of the leader as far as the local replica knows.
func (g *Group) Leader() (replica.Identity, bool) {
	m := g.Member()
	if m == nil {
		return replica.Identity{}, false
	}
	return m.Replica.Leader()
}

// LeaderHint returns the replica ID of a group's leader, "" if unknown.
func (g *Group) LeaderHint() string {
	id, _ := g.Leader()
	return id.ID
}

// Shard is the group of one data shard.
type Shard struct {
	*Group
	ShardID cloakroom.ShardID
}

// NewShard returns a shard without a local replica.
func NewShard(id cloakroom.ShardID, generation uint32) *Shard {
	return &Shard{newGroup(directory.ShardGroup(id), generation), id}
}

// Index qualifies log index i with the shard and its generation.
func (s *Shard) Index(i uint64) cloakroom.Index {
	return cloakroom.Index{Shard: s.ShardID, Generation: s.Generation.Load(), Index: i}
}

// SawLeader notes that g had a leader at that tick.
func (g *Group) SawLeader(tick int64) {
	if g.LeaderSeenAt.Load() < tick { // a race can lose one update, but the next call repairs that
		g.LeaderSeenAt.Store(tick)
	}
}

// FollowsLeader reports whether the local replica leads g, or hears its leader.
func (g *Group) FollowsLeader() bool {
	m := g.Member()
	if m == nil || !m.Replica.InService() {
		return false
	}
	_, known := m.Replica.Leader()
	return known
}

// Reliable reports whether other nodes may count on m: it is in service, and has caught up after any failure. A non-voter need
// only be in service: it must report its progress to be added to its group, and no majority depends on it.
func (g *Group) Reliable(m *Member) bool {
	return m.InService() && (g.Failure.Load() == nil || !m.IsVoter())
}

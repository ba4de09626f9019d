package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/network"
	"cloakroom/cluster/placement"
	"cloakroom/cluster/wire"
)

// Status is the state of all groups, as this node sees it.
type Status struct {
	// Ready means that this node's replicas vote where they should, and that every group has a
	// known leader.
	Ready       bool
	Node        string
	Incarnation string
	Directory   GroupStatus
	// View describes this node's view lease, and the view leases that it has granted.
	View         LeaseStatus
	Shards       []ShardStatus // empty until Start has returned
	Erasures     int           // rows of the erasure ledger in the local directory replica
	ErasureLimit int           // the number of rows at which the ledger is full
	// Unavailable is the number of shards whose leader this node cannot reach, or that have none.
	Unavailable int
	// ClockSkew means that nothing expires in a shard that this node leads, because no majority
	// of its voters' clocks agrees, or the only clock has jumped.
	ClockSkew bool
	// DiskFull means that the disk of the local directory replica is nearly full. As the
	// directory's leader, the node then accepts only urgent changes.
	DiskFull bool
}

type (
	// GroupStatus is the state of one group, as this node sees it.
	GroupStatus = network.GroupStatus
	// MemberStatus is one replica of a group.
	MemberStatus = network.MemberStatus
	// Role is the role of this node's replica in a group.
	Role = network.Role
)

// The roles.
const (
	Absent     = network.Absent     // this node has no replica, or only a read replica
	CatchingUp = network.CatchingUp // the replica has no vote yet
	Follower   = network.Follower
	Leader     = network.Leader
	Parked     = network.Parked // out of service, to be replaced
)

// ShardStatus is the state of one shard on this node.
type ShardStatus struct {
	GroupStatus
	QueueBytes int // size of the commands queued on this node
	Lease      LeaseStatus
	Subjects   int // number of subjects, without erased ones
	Erased     int // tombstones of erased subjects
	Records    int // subject records, tombstones and field records
}

// Status returns the state of every group.
func (c *Cluster) Status() Status {
	s := Status{Node: c.local.Name, Incarnation: c.local.Incarnation, ClockSkew: c.writer.skewed.Load(), View: c.viewLeases.viewStatus()}
	var ready bool
	led := c.Leaders()
	if m := c.groups.Dir.Member(); m != nil {
		s.Erasures, s.ErasureLimit = m.DirState.ErasureCount(), m.DirState.ErasureLimit()
		s.DiskFull = m.Replica.Full()
	}
	s.Directory, ready = c.net.Monitor.GroupStatus(c.groups.Dir, led)
	shards := c.groups.Ready.Load()
	s.Ready = ready && shards != nil
	if shards == nil && c.Directory().Restoring() {
		shards = c.groups.Shards.Load() // the operator wants to see which are loaded
	}
	if shards == nil {
		return s
	}
	for _, shard := range *shards {
		status := ShardStatus{QueueBytes: c.writer.queued(shard), Lease: c.readLeases.leaseStatus(shard)}
		status.GroupStatus, ready = c.net.Monitor.GroupStatus(shard.Group, led)
		status.Subjects, status.Erased, status.Records = c.groups.Count(shard)
		s.Ready = s.Ready && ready
		if !c.Alive(led[shard.ID]) {
			s.Unavailable++
		}
		s.Shards = append(s.Shards, status)
	}
	return s
}

// CheckedStatus is like Status, but asks the voters, so that Tolerates counts working replicas and not live nodes.
func (c *Cluster) CheckedStatus(ctx context.Context) Status {
	s := c.Status()
	var asked sync.WaitGroup
	for i := range s.Shards {
		g := directory.ShardGroup(cloakroom.ShardID(i))
		asked.Go(func() { c.net.Monitor.CheckVoters(ctx, g, &s.Shards[i].GroupStatus) }) // ends when its RPCs time out
	}
	c.net.Monitor.CheckVoters(ctx, directory.DirectoryGroup, &s.Directory)
	asked.Wait()
	return s
}

// CanServe reports whether any shard can answer through this node.
func (c *Cluster) CanServe() bool {
	shards := c.groups.Ready.Load()
	return shards != nil && slices.ContainsFunc(*shards, func(s *groups.Shard) bool {
		if _, led := s.Leader(); led || c.readLeases.leaseStatus(s).Valid > 0 {
			return true
		}
		status, _ := c.net.Monitor.GroupStatus(s.Group, nil)
		return status.Majority
	})
}

// Traffic counts this node's exchanges with other nodes since it started. It is empty for a
// node without a network.
type Traffic struct {
	Connections int               // open at the cluster port
	Calls       map[string]uint64 // outgoing RPCs by method; propose and read are forwarded requests
	Refused     map[string]uint64 // handshakes refused here, by reason
	Clocks      []ClockStatus
	// LeaseFailures counts the failed requests for a read lease by this node's replicas.
	LeaseFailures uint64
	// ViewFailures counts this node's failed requests for a view lease.
	ViewFailures uint64
	// GossipAlive is the number of other nodes that are alive according to gossip.
	GossipAlive int
	// GossipDropped counts the gossip packets that could not be delivered.
	GossipDropped uint64
}

// ClockStatus is the last reading of another node's clock.
type ClockStatus struct {
	Node   string
	Ahead  time.Duration // relative to this node's clock
	Before time.Duration // age of the reading
}

// Traffic returns the counters.
func (c *Cluster) Traffic() Traffic {
	t := Traffic{Calls: map[string]uint64{}, Refused: map[string]uint64{}}
	if c.local.Alone() {
		return t
	}
	stats := c.net.Stats()
	t.LeaseFailures, t.ViewFailures = c.readLeases.failed.Load(), c.viewLeases.failed.Load()
	t.Connections, t.Refused = stats.Connections, stats.Refused
	for m := wire.Join; m <= wire.Last; m++ {
		t.Calls[m.String()] = c.net.Calls(m)
	}
	gossip := c.net.GossipStats()
	t.GossipAlive, t.GossipDropped = gossip.Alive, gossip.Dropped
	t.Clocks = c.Clocks()
	return t
}

// Clocks returns the last clock reading of every node that has ever answered.
func (c *Cluster) Clocks() (all []ClockStatus) {
	if c.local.Alone() {
		return nil
	}
	for _, r := range c.net.Monitor.Clocks() {
		all = append(all, ClockStatus{Node: r.Node, Ahead: r.Offset, Before: r.Age})
	}
	return all
}

// Lags returns a reason why the others cannot rely on this node yet, or "" if it has
// caught up. A node answers requests before that, because it can forward them.
func (c *Cluster) Lags(ctx context.Context) string {
	if c.local.Alone() {
		return ""
	}
	view := c.Directory()
	shortage := sync.OnceValue(func() placement.Shortage {
		s, _ := c.shortageIn(ctx, view)
		return s
	})
	for g := range view.Groups() {
		reason := c.lagReason(ctx, view, g)
		if (reason == lagNoReplica || reason == lagNoVote) && shortage().Without == "" && slices.Contains(shortage().Missing, g) {
			continue // no node has room for the replica that the shard waits for
		}
		if reason != "" {
			return g.String() + ": " + reason
		}
	}
	return ""
}

const (
	lagNoReplica = "a replica is still to be made"
	lagNoVote    = "the replica here has no vote yet"
)

// lagReason is Lags for one group.
func (c *Cluster) lagReason(ctx context.Context, view *directory.View, g directory.GroupID) string {
	group, _ := view.Group(g)
	var own *directory.ReplicaInfo
	var heard []*directory.ReplicaInfo
	voters, living := 0, 0
	for i := range group.Replicas {
		r := &group.Replicas[i]
		if r.Node == c.local.Name && view.LogSurvives(r) {
			own = r
		}
		if r.State == directory.Preparing {
			continue
		}
		voters++
		if n, _ := view.Node(r.Node); view.LogSurvives(r) {
			living++
			if c.net.Tracker.IsAlive(&n) {
				heard = append(heard, r)
			}
		}
	}
	self, _ := view.Node(c.local.Name)
	switch noMajority := len(heard) <= voters/2; {
	case noMajority && g == directory.DirectoryGroup:
		return "this node has not heard a majority"
	case noMajority:
		return "" // waiting does not help, and the other shards need this node
	case own == nil && living < view.Wanted() && !self.Emptying():
		return lagNoReplica
	case own == nil || own.State == directory.Leaving:
		return ""
	case own.State == directory.Preparing && g == directory.DirectoryGroup && living >= view.Wanted():
		return "" // every node has a replica of the directory, but only some vote
	case own.State == directory.Preparing && !placement.AwaitsThirdNode(view, g):
		return lagNoVote
	}
	commit, answers := uint64(0), 0
	for _, r := range heard {
		if p, err := c.net.Router.ProgressOf(ctx, g, r); err == nil {
			commit, answers = max(commit, p.Commit), answers+1
		}
	}
	if p, err := c.net.Router.ProgressOf(ctx, g, own); err != nil || answers <= voters/2 || p.Last+network.MaxLag < commit {
		return "the replica here is behind"
	}
	return ""
}

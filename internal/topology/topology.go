// Package topology decides which nodes and replicas count, and what a cluster would lose without one of its nodes.
//
// Describe the cluster as a [Cluster], and call [Assess]. A node builds that description from its view of the directory,
// and the command line from a node's status. So a drain, a removal, a join,
// safe-to-stop, health, status and the choice of leaders all follow the same rules. The package does no I/O.
package topology

import (
	"slices"

	"cloakroom/cluster/directory"
)

// Cluster is the state of a cluster, as one node sees it.
type Cluster struct {
	Nodes  []*Node // includes the removed nodes that still have replicas
	Groups []Group // indexed by ID

	Replication      int  // the configured number of replicas of a shard
	DirectoryVoters  int  // the intended number of the directory's voters
	DefersSecondVote bool // a group with one voter gets a second only together with a third
}

// NodeState says whether a node belongs to the cluster.
type NodeState uint8

// The states of a node.
const (
	Member  NodeState = iota
	Joining           // registered, but not admitted or not started yet
	Removed
)

// Drain says what must move off a node.
type Drain uint8

// The kinds of drains.
const (
	DrainNothing Drain = iota
	DrainLeaders
	DrainAll
)

// Node is one node.
type Node struct {
	Name  string
	State NodeState
	Drain Drain

	Down       bool // it does not answer now
	Absent     bool // it will not serve again by itself
	DiskFailed bool // it runs, and its memory may hold more than its disk
	Slow       bool // its disk is slow, or it keeps stalling
}

// Group is the directory or a shard.
type Group struct {
	ID       directory.GroupID
	Leader   string // the node that leads, or ""
	Replicas []Replica
	Readers  []string // the nodes that have a read replica

	Stopped bool // it has lost its majority, and the return of its members' voters would not be enough
	NoRoom  bool // it needs another replica, and no node has room for one
}

// Replica is one replica of a group.
type Replica struct {
	ID    string // known only to a node
	Node  *Node
	State directory.ReplicaState

	Lost   bool // its log is gone or unusable, even if its node returns or joins again
	Behind bool // it is out of service, or has not kept up with its leader
}

// Node returns the node of that name. An unknown node counts as removed.
func (c *Cluster) Node(name string) *Node {
	for _, n := range c.Nodes {
		if n.Name == name {
			return n
		}
	}
	return &Node{Name: name, State: Removed}
}

// Remove changes c as the removal of a dead node would. onDisk says whether that node has its logs on disk.
func (c *Cluster) Remove(name string, onDisk bool) {
	node := c.Node(name)
	node.State = Removed
	for _, g := range c.Groups {
		for i, r := range g.Replicas {
			if r.Node == node && !onDisk {
				g.Replicas[i].Lost = true
			}
		}
	}
}

// Members counts the members, including those that are down or draining.
func (c *Cluster) Members() int {
	return count(c.Nodes, func(n *Node) bool { return n.State == Member })
}

// Wanted returns how many working voters every group needs.
func (c *Cluster) Wanted() int { return min(c.Replication, c.Members()) }

// Votes reports whether a member has a vote in any group. A node has none while it joins, and none once it is drained, or
// dead and replaced.
func (c *Cluster) Votes(name string) bool {
	hasVote := func(g Group) bool { return g.HasVoteOn(name) }
	return c.Node(name).State == Member && slices.ContainsFunc(c.Groups, hasVote)
}

// Up reports whether n is a member that answers.
func (n *Node) Up() bool { return n.State == Member && !n.Down }

// TakesReplicas reports whether n may get further replicas.
func (n *Node) TakesReplicas() bool { return n.Up() && n.Drain != DrainAll }

// TakesLeads reports whether n may get further leaderships.
func (n *Node) TakesLeads() bool { return n.Up() && n.Drain == DrainNothing }

// LeadCost orders the nodes to which a leadership can go, the best first. A slow node comes before a draining one, which
// would have to pass the leadership on.
func (n *Node) LeadCost() int {
	switch {
	case n.Drain != DrainNothing:
		return 2
	case n.Slow:
		return 1
	}
	return 0
}

// Successors returns the voters that may take over from the leader of g.
func (g *Group) Successors() (all []Replica) {
	for _, r := range g.Replicas {
		if r.Works() && r.Node.TakesLeads() && r.Node.Name != g.Leader {
			all = append(all, r)
		}
	}
	return all
}

// Works reports whether r is a voter on which its group can rely now.
func (r Replica) Works() bool { return r.State == directory.Voter && r.inService() }

func (r Replica) inService() bool { return r.Node.Up() && !r.Node.DiskFailed && !r.Lost && !r.Behind }

// mayVote reports whether r has a vote, or would have one if its node were back. A leaving replica votes until its
// group has committed the removal.
func (r Replica) mayVote() bool { return r.State != directory.Preparing && !r.Lost }

// HasVoteOn reports whether g has a voter on a node, even one that is leaving.
func (g *Group) HasVoteOn(node string) bool {
	return slices.ContainsFunc(g.Replicas, func(r Replica) bool { return r.Node.Name == node && r.mayVote() })
}

// HasReplicaOn reports whether g lists a replica on a node, even one that has no vote, only reads, or is lost.
func (g *Group) HasReplicaOn(node string) bool {
	onNode := func(r Replica) bool { return r.Node.Name == node }
	return slices.ContainsFunc(g.Replicas, onNode) || slices.Contains(g.Readers, node)
}

func count[T any](list []T, matches func(T) bool) (n int) {
	for _, item := range list {
		if matches(item) {
			n++
		}
	}
	return n
}

package topology

import (
	"slices"

	"cloakroom/cluster/directory"
)

// Assessment is the result of [Assess]. Groups are in the order of their IDs, and nodes in the order of their names.
type Assessment struct {
	// What the cluster lacks now.

	NoMajority []directory.GroupID
	MayElect   []directory.GroupID // those of them that get a leader if their leaving replicas still have their logs
	Missing    []directory.GroupID // groups with too few voters, whether these work or not
	Incomplete []directory.GroupID // groups with too few voters that work, or with a replica on a removed node

	// What is still moving.

	Moving    []directory.GroupID // groups that are gaining or losing a replica
	Surplus   []directory.GroupID // groups that have yet to lose one: a voter too many, or one whose running node has lost it
	Repairing []directory.GroupID // groups with too few voters that work, which another node can make up for

	// What the cluster would lose without the node.

	Blockers  []Blocker // groups in which it votes, and that have no majority without it
	CoVoters  []string  // the other members that vote in its groups
	NeedsSlow []string  // the slow nodes that a majority would then need
	LastCopy  bool      // its disk has failed, and a group of which it has a replica has no majority

	// What a drain of the node has left.

	Leads        []directory.GroupID
	MovableLeads []directory.GroupID // those of them that another node may lead
	Unplaced     []directory.GroupID // groups whose replica on the node has nowhere to go
	Stuck        bool                // the directory or one of its shards has no majority until an operator acts

	// What to do next.

	Start  []string // members that do not run, and have a vote in a group without a majority
	Rejoin []string // removed nodes whose return with their folders would give such a group its majority
	Absent []string // the other members that will not serve again by themselves
	Next   Action   // what makes the node safe to stop, if it is not
}

// Blocker is a group that has no majority without one node.
type Blocker struct {
	Group directory.GroupID
	Left  Quorum // the votes without the node

	Behind          string // another node whose voter would count if it had kept up, or ""
	CatchingUp      bool   // a further replica is about to get a vote
	AwaitsThirdNode bool   // the group keeps its single voter until a third node joins
}

// Assess says what the cluster lacks, what is still moving, what it would lose without a node, and what to do next.
// With "" for the node, it describes only the cluster.
func Assess(c *Cluster, node string) Assessment {
	var a Assessment
	for i := range c.Groups {
		g := &c.Groups[i]
		a.addFaults(c, g)
		a.addChanges(c, g)
		a.addLoss(c, g, node)
		a.addDrain(c, g, node)
	}
	for _, n := range c.Nodes {
		if n.Absent && n.Name != node {
			a.Absent = append(a.Absent, n.Name)
		}
	}
	for _, names := range []*[]string{&a.CoVoters, &a.NeedsSlow, &a.Start, &a.Rejoin, &a.Absent} {
		slices.Sort(*names)
		*names = slices.Compact(*names)
	}
	a.Next = a.nextAction(c, c.Node(node))
	return a
}

// addFaults adds what g lacks, and the nodes that would end that.
func (a *Assessment) addFaults(c *Cluster, g *Group) {
	q := g.Quorum()
	wanted := c.Wanted()
	if c.awaitsThirdNode(g) {
		wanted = 1
	}
	onRemovedNode := func(r Replica) bool { return r.Node.State == Removed }
	if q.Working < wanted || slices.ContainsFunc(g.Replicas, onRemovedNode) {
		a.Incomplete = append(a.Incomplete, g.ID)
	}
	if g.staying() < c.intended(g) && !c.awaitsThirdNode(g) {
		a.Missing = append(a.Missing, g.ID)
	}
	if g.serves() {
		return
	}
	a.NoMajority = append(a.NoMajority, g.ID)
	if g.couldElect((*Node).Up) {
		a.MayElect = append(a.MayElect, g.ID)
	}
	returnIsEnough := g.couldElect(func(*Node) bool { return true })
	for _, r := range g.Replicas {
		switch {
		case !r.mayVote() || r.Node.Up():
		case r.Node.State != Removed:
			a.Start = append(a.Start, r.Node.Name)
		case returnIsEnough:
			a.Rejoin = append(a.Rejoin, r.Node.Name)
		}
	}
}

// addChanges adds g if its replicas are changing, or are about to.
func (a *Assessment) addChanges(c *Cluster, g *Group) {
	if c.awaitsThirdNode(g) {
		return
	}
	moves := func(r Replica) bool { return g.isCatchingUp(r) || r.State == directory.Leaving }
	if slices.ContainsFunc(g.Replicas, moves) {
		a.Moving = append(a.Moving, g.ID)
	}
	toBeReplaced := func(r Replica) bool { return r.Lost && r.Node.Up() }
	if g.staying() > c.intended(g) || slices.ContainsFunc(g.Replicas, toBeReplaced) {
		a.Surplus = append(a.Surplus, g.ID)
	}
	q := g.Quorum()
	canGetVote := func(n *Node) bool {
		worksThere := func(r Replica) bool { return r.Node == n && r.Works() }
		return n.TakesReplicas() && !slices.ContainsFunc(g.Replicas, worksThere)
	}

	if q.Working < c.Wanted() && g.couldElect((*Node).Up) && slices.ContainsFunc(c.Nodes, canGetVote) {
		a.Repairing = append(a.Repairing, g.ID)
	}
}

// addLoss adds what g would lose without a node.
func (a *Assessment) addLoss(c *Cluster, g *Group, node string) {
	if g.HasReplicaOn(node) && c.Node(node).DiskFailed && !g.serves() {
		a.LastCopy = true // also without a vote, because the second of two nodes has none
	}
	if !g.HasVoteOn(node) {
		return
	}
	left := g.quorum(func(n *Node) bool { return n.Name == node })
	quick := g.quorum(func(n *Node) bool { return n.Name == node || n.Slow })
	blocker := Blocker{Group: g.ID, Left: left, AwaitsThirdNode: c.awaitsThirdNode(g)}
	for _, r := range g.Replicas {
		blocker.CatchingUp = blocker.CatchingUp || g.isCatchingUp(r)
		isCoVoter := r.State == directory.Voter && !r.Lost && r.Node.State == Member && r.Node.Name != node
		if !isCoVoter {
			continue
		}
		a.CoVoters = append(a.CoVoters, r.Node.Name)
		if r.Behind {
			blocker.Behind = r.Node.Name
		}
		if r.Works() && r.Node.Slow && !quick.Majority() {
			a.NeedsSlow = append(a.NeedsSlow, r.Node.Name)
		}
	}
	servesWithoutIt := c.Node(node).Down && g.serves()
	if !left.Majority() && !servesWithoutIt {
		a.Blockers = append(a.Blockers, blocker)
	}
}

// addDrain adds what a drain of a node has left of g.
func (a *Assessment) addDrain(c *Cluster, g *Group, node string) {
	if node == "" {
		return
	}
	if g.Leader == node {
		a.Leads = append(a.Leads, g.ID)
		if len(g.Successors()) > 0 {
			a.MovableLeads = append(a.MovableLeads, g.ID)
		}
	}
	if g.mustLeave(node) && (g.NoRoom || c.places(g, node) < c.Wanted()) {
		a.Unplaced = append(a.Unplaced, g.ID)
	}
	returns := func(n *Node) bool { return n.State != Removed && !n.Absent }
	needsOperator := g.Stopped || !g.couldElect(returns)
	if needsOperator && (g.ID == directory.DirectoryGroup || g.HasReplicaOn(node)) {
		a.Stuck = true
	}
}

// mustLeave reports whether a drain of a node has yet to move its replica of g. A replica of the directory without a vote
// stays, because the node gets its view from it.
func (g *Group) mustLeave(node string) bool {
	return slices.ContainsFunc(g.Replicas, func(r Replica) bool {
		return r.Node.Name == node && (r.State == directory.Voter || g.isCatchingUp(r))
	})
}

// places counts the other nodes that keep a replica of g, or may get one.
func (c *Cluster) places(g *Group, node string) int {
	return count(c.Nodes, func(n *Node) bool {
		staysThere := func(r Replica) bool { return r.Node == n && r.State != directory.Leaving }
		keeps := n.Drain != DrainAll && slices.ContainsFunc(g.Replicas, staysThere)
		return n.Name != node && (keeps || n.TakesReplicas())
	})
}

// isCatchingUp reports whether r is on its way to a vote. Every node has a replica of the directory, and only some vote.
func (g *Group) isCatchingUp(r Replica) bool {
	return r.State == directory.Preparing && g.ID != directory.DirectoryGroup
}

// staying counts the voters of g that are not leaving.
func (g *Group) staying() int {
	return count(g.Replicas, func(r Replica) bool { return r.State == directory.Voter })
}

// intended returns how many voters g should have. The directory may have more than it needs.
func (c *Cluster) intended(g *Group) int {
	if g.ID == directory.DirectoryGroup {
		return c.DirectoryVoters
	}
	return c.Wanted()
}

// awaitsThirdNode reports whether g has all that a cluster of two nodes allows: one voter, and one replica without a vote.
func (c *Cluster) awaitsThirdNode(g *Group) bool {
	hasNonVoter := slices.ContainsFunc(g.Replicas, func(r Replica) bool { return r.State == directory.Preparing })
	return c.DefersSecondVote && c.Wanted() == 2 && len(g.Replicas) == 2 && g.staying() == 1 && hasNonVoter
}

package topology

import (
	"slices"

	"cloakroom/cluster/directory"
)

// Quorum counts the votes of one group.
type Quorum struct {
	Voters  int // replicas that have a vote, including leaving ones, which Raft may still count
	Working int // those of them on which the group can rely
	Leaving int // leaving replicas that work; they may lose their vote at any moment
}

// Add counts one replica.
func (q *Quorum) Add(state directory.ReplicaState, works bool) {
	if state != directory.Preparing {
		q.Voters++
	}
	if state == directory.Voter && works {
		q.Working++
	}
	if state == directory.Leaving && works {
		q.Leaving++
	}
}

// Needed returns the size of a majority.
func (q Quorum) Needed() int { return q.Voters/2 + 1 }

// Majority reports whether the working voters are a majority.
func (q Quorum) Majority() bool { return q.Working >= q.Needed() }

// Serves reports whether the group has a majority now. If it has a leader, its leaving replicas count too, because Raft
// cannot remove those that it needs. A removed node that has joined again has only such replicas.
func (q Quorum) Serves(hasLeader bool) bool {
	if hasLeader {
		return q.Working+q.Leaving >= q.Needed()
	}
	return q.Majority()
}

// Tolerates returns how many more voters may fail before the group stops.
func (q Quorum) Tolerates() int { return max(q.Working-q.Needed(), 0) }

// quorum counts the votes of g, as they would be without the nodes for which gone returns true.
func (g *Group) quorum(gone func(*Node) bool) (q Quorum) {
	for _, r := range g.Replicas {
		q.Add(r.State, r.inService() && !gone(r.Node))
	}
	return q
}

// Quorum counts the votes of g.
func (g *Group) Quorum() Quorum { return g.quorum(func(*Node) bool { return false }) }

func (g *Group) serves() bool { return g.Quorum().Serves(g.Leader != "") }

// couldElect reports whether g would have a majority if all nodes ran for which runs returns true.
func (g *Group) couldElect(runs func(*Node) bool) bool {
	votes := count(g.Replicas, func(r Replica) bool { return r.mayVote() && runs(r.Node) })
	return votes >= g.Quorum().Needed()
}

// AllServe reports whether every group has a majority on the nodes for which counts returns true. A replica that is behind
// counts, because it catches up.
func (c *Cluster) AllServe(counts func(*Node) bool) bool {
	for _, g := range c.Groups {
		var q Quorum
		for _, r := range g.Replicas {
			q.Add(r.State, !r.Lost && counts(r.Node))
		}
		if !q.Serves(g.Leader != "") {
			return false
		}
	}
	return true
}

// HasCopy reports whether a node for which counts returns true has the state of a group, as a voter.
func (c *Cluster) HasCopy(id directory.GroupID, counts func(*Node) bool) bool {
	return slices.ContainsFunc(c.Groups[id].Replicas, func(r Replica) bool { return r.mayVote() && counts(r.Node) })
}

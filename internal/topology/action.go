package topology

import "slices"

// Action is what an operator must do before a node can become safe to stop.
type Action uint8

// The actions, in the order in which they are needed.
const (
	Wait         Action = iota // nothing, because waiting may be enough
	KeepRunning                // its memory may hold the last copy
	RestoreShard               // one of its shards has stopped
	StartOthers                // start or replace [Assessment.Absent]
	StartNode                  // it is absent itself, and has the only replica of its shards
	JoinAndDrain               // shards have one replica, and no other node can take it
	DrainNode                  // shards have one replica
	JoinNodes                  // fewer than three nodes count
	AddRoom                    // one of its shards has too few replicas, for lack of room
)

// nextAction returns [Assessment.Next]. The other fields of a must be set.
func (a *Assessment) nextAction(c *Cluster, node *Node) Action {
	others := count(c.Nodes, func(n *Node) bool {
		drained := n.Drain == DrainAll && !c.Votes(n.Name)
		return n != node && n.State != Removed && !n.Absent && !drained
	})
	single := c.Replication == 1
	tooFew := !single && others < 2
	stopped := slices.ContainsFunc(c.Groups, func(g Group) bool { return g.Stopped && g.HasReplicaOn(node.Name) })
	lacksRoom := slices.ContainsFunc(c.Groups, func(g Group) bool { return g.NoRoom && g.HasVoteOn(node.Name) })
	isDown := func(n *Node) bool { return n.State != Removed && n.Down }
	roomMayReturn := len(a.Absent) == 0 && slices.ContainsFunc(c.Nodes, isDown) // the node may be restarting
	switch {
	case a.LastCopy:
		return KeepRunning
	case stopped:
		return RestoreShard
	case len(a.Absent) > 0 && (tooFew || a.Stuck):
		return StartOthers
	case single && node.Absent:
		return StartNode
	case single && others == 0:
		return JoinAndDrain
	case single && node.Drain != DrainAll:
		return DrainNode
	case tooFew:
		return JoinNodes
	case lacksRoom && !roomMayReturn:
		return AddRoom
	}
	return Wait
}

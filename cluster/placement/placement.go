// Package placement decides where replicas should be ([Next]), which of them may vote ([Votes]) and
// which should lead ([NextLead]). [FindShortage] predicts which replicas will find no room.
//
// The directory's leader calls these functions with its view and the nodes' [Health]. It carries out the step that
// it gets and calls again, until there is none. The functions use no clock, no randomness and no state, and are safe
// for concurrent use.
//
// Where these comments speak of moving replicas, a draining node is one for which [directory.NodeInfo.Emptying] is
// true. A drain that concerns only leaderships moves no replica.
package placement

import (
	"cloakroom/cluster/directory"
)

// Health is the health of the nodes, by name, as the directory's leader sees it. A nil Alive means that
// all nodes are alive, and a nil Dead that none is dead.
type Health struct {
	Alive map[string]bool // nodes that answered recently
	// Dead holds the nodes that have been silent for so long that their replicas are replaced.
	Dead map[string]bool
	// DiskFull holds the nodes whose disks are nearly full. They get no replica of a shard that is kept on disk,
	// and lead such a group only if no other node can.
	DiskFull map[string]bool
	// Slow holds the nodes that are much slower than most others. They get the leaderships of a draining node only if no
	// other node can.
	Slow map[string]bool
	// Built holds the IDs of replicas that have their state, and only wait for a vote; see [DefersSecondVote].
	Built map[string]bool
	// Usage holds the nodes' reports. A node without one gets no replica of a shard. If Usage is nil, everything fits.
	Usage map[string]Usage
	// Avoid holds the targets at which a new replica has recently failed.
	Avoid map[Target]bool
}

// Target is a group, and the incarnation of a node that could get a replica of it.
type Target struct {
	Group       directory.GroupID
	Incarnation string
}

// alive reports whether a node answered recently.
func (s *Health) alive(node string) bool { return s.Alive == nil || s.Alive[node] }

// Kind is what a [Step] asks for.
type Kind uint8

// The kinds.
const (
	Add   Kind = iota // add a replica of Group on Node, or make Replica one if that is set
	Leave             // remove Replica from Group
)

// Reason is a text for operators that says why a step is taken. No decision depends on which text it is.
type Reason string

// The reasons, in order of priority.
const (
	Failed     Reason = "it has failed, or no longer fits on its node"
	Dead       Reason = "its node is dead"
	Missing    Reason = "a replica is missing"
	Draining   Reason = "its node is being drained"
	Surplus    Reason = "there is one more than needed"
	Zones      Reason = "two are in one zone"
	Memory     Reason = "a node is short of memory"
	Unbalanced Reason = "nodes hold unequally many"

	// The further reasons for which a read replica leaves.
	TurnedOff Reason = "cluster.read_replicas is off"
	InMemory  Reason = "its log is not on disk"
)

// Step is one small change of one group.
type Step struct {
	Kind  Kind
	Group directory.GroupID
	Why   Reason
	Seen  uint64 // epoch of the view; the directory refuses the step if the group has changed since

	Node, Incarnation string // a node of the view and its incarnation; Add only
	Replica           string // the Raft server ID of the replica that leaves, or of the read replica on Node

	Failed  bool // the replica leaves because it has failed, or no longer fits
	Missing bool // the replica is added because the group has too few, and not to replace another
}

const (
	// zonesNeeded is how many zones there must be for placement to consider them. With two zones, one
	// holds two of three replicas, and losing it loses the quorum anyway.
	zonesNeeded = 3
	// maxMoves bounds the groups that have a surplus replica because one is moving to another node.
	maxMoves = 2
)

// Next returns the next step. It returns false if there is none, for example because every group that can
// change has its full number of replicas, on living nodes that are not being drained, in separate zones
// if there are three, and in balance. At most installs replicas of shards are built on one node at a time,
// and none where it does not fit.
//
// Next first gives up failed moves, then replaces lost and missing replicas, drains nodes, removes surplus
// replicas and unwanted read replicas, and balances. The directory comes first, and then the shards with the fewest
// copies. There is no step while half of the nodes have just fallen silent, because the caller may itself be cut off.
// A group without a majority of living voters is skipped, because it has no leader to carry out a step.
func Next(v *directory.View, health Health, installs int) (Step, bool) {
	p := newPlanner(v, health, installs)
	if !p.quorate() {
		return Step{}, false
	}
	if step, found := p.required(); found {
		return step, true
	}
	if step, found := p.removeReadReplica(); found {
		return step, true
	}
	return p.balance()
}

// required returns the next step that is not for balance. It sets p.waiting to the groups that need a replica for which
// no node has room.
func (p *planner) required() (Step, bool) {
	p.sortGroups()
	p.waiting = nil
	for _, g := range p.groups {
		if p.unplaced(g) > 0 && p.bestTarget(g) == nil {
			p.waiting = append(p.waiting, g)
		}
	}
	for _, find := range []func(*group) (Step, bool){p.giveUp, p.repair, p.drain, p.removeSurplus} {
		for _, g := range p.groups {
			if step, found := find(g); found {
				return step, true
			}
		}
	}
	return Step{}, false
}

// add returns the step that adds a replica, or false if on is nil.
func (p *planner) add(g *group, on *nodeState, why Reason) (Step, bool) {
	if on == nil {
		return Step{}, false
	}
	step := Step{Kind: Add, Group: g.id, Why: why, Seen: p.v.Epoch, Node: on.Name, Incarnation: on.Incarnation}
	step.Replica = g.readReplicaOn(on)
	return step, true
}

func (p *planner) leave(g *group, r *directory.ReplicaInfo, why Reason) (Step, bool) {
	return Step{Kind: Leave, Group: g.id, Why: why, Seen: p.v.Epoch, Replica: r.ID}, true
}

// giveUp removes a new replica of a shard that has failed or no longer fits, and a failed voter that the shard can
// do without.
func (p *planner) giveUp(g *group) (Step, bool) {
	if g.id == directory.DirectoryGroup {
		return Step{}, false
	}
	for _, r := range g.staying {
		if p.shouldGiveUp(g, r) {
			step, due := p.leave(g, r, Failed)
			step.Failed = true
			return step, due
		}
	}
	return Step{}, false
}

// shouldGiveUp reports whether r, a replica of the shard g, does not work and can be spared.
func (p *planner) shouldGiveUp(g *group, r *directory.ReplicaInfo) bool {
	failed := p.failed[r.ID]
	if r.State == directory.Voter {
		return failed && p.liveVoters(g) >= p.wanted
	}
	if AwaitsThirdNode(p.v, g.id) {
		return false // r is the only other copy, and stops no deposit while it has no vote
	}
	n := p.nodeOf(r)
	if n.overfull() {
		return true
	}
	lacksDisk := n.disk < 0 && !p.s.Built[r.ID]
	if !failed && !lacksDisk {
		return false
	}
	surplus := len(g.staying) > p.wanted
	return surplus || p.bestTarget(g) != nil
}

// repair returns a step for a group that has lost a replica, or never had enough.
func (p *planner) repair(g *group) (Step, bool) {
	if step, found := p.replaceLost(g); found {
		return step, true
	}
	return p.addMissing(g)
}

// firstLost returns the first replica of g that is [planner.lost], or nil. A non-voter of the directory counts only
// if the group has over half of [directory.View.ReplicaLimit], to keep room for new nodes.
func (p *planner) firstLost(g *group) *directory.ReplicaInfo {
	needsRoom := g.total > p.v.ReplicaLimit()/2
	for _, r := range g.staying {
		if g.isDirectoryNonVoter(r) && !needsRoom {
			continue
		}
		if p.lost(r) {
			return r
		}
	}
	return nil
}

// replaceLost adds a successor for a replica that is [planner.lost], and removes a dead replica once the group has
// enough voters without it. Until then the dead replica stays: its node may return, and a group that had begun to
// remove the replica could not use it to recover. It also stays if no node can take a successor.
func (p *planner) replaceLost(g *group) (Step, bool) {
	gone := p.firstLost(g)
	switch {
	case gone == nil:
		return Step{}, false
	case p.liveVoters(g) >= p.wanted:
		return p.leave(g, gone, Dead)
	case gone.State == directory.Preparing && p.bestTarget(g) != nil:
		return p.leave(g, gone, Dead)
	case g.id == directory.DirectoryGroup: // every node already has a replica; see Votes
		return Step{}, false
	case p.copies(g) >= p.wanted || g.total >= p.v.ReplicaLimit():
		return Step{}, false // the successor is still catching up
	case !p.nodeOf(gone).dead:
		return p.add(g, p.target(g), Memory)
	}
	return p.add(g, p.target(g), Dead)
}

// addMissing adds a replica to a group that has too few. A draining node takes one only if no other can.
func (p *planner) addMissing(g *group) (Step, bool) {
	if len(g.staying) >= p.wanted || g.total >= p.v.ReplicaLimit() {
		return Step{}, false
	}
	var on *nodeState
	if p.bestTarget(g) != nil {
		on = p.target(g)
	} else {
		on = p.pick(g, func(n *nodeState) bool { return n.alive && !p.atInstallLimit(g, n) })
	}
	step, due := p.add(g, on, Missing)
	step.Missing = due
	return step, due
}

// drain removes a replica from a draining node once the group has enough voters elsewhere, and adds replicas
// elsewhere until then. A non-voting replica of the directory stays, because the node gets its view from it.
func (p *planner) drain(g *group) (Step, bool) {
	var toMove *directory.ReplicaInfo
	var replicasElsewhere, votersElsewhere int
	for _, r := range g.staying {
		if p.nodeOf(r).Emptying() {
			if !g.isDirectoryNonVoter(r) {
				toMove = r
			}
			continue
		}
		replicasElsewhere++ // a replica that does not serve will either get ready or be replaced
		if p.serves(r) {
			votersElsewhere++
		}
	}
	switch {
	case toMove == nil:
		return Step{}, false
	case votersElsewhere >= p.wanted:
		return p.leave(g, toMove, Draining)
	case toMove.State == directory.Preparing && replicasElsewhere >= p.wanted:
		return p.leave(g, toMove, Draining)
	case g.id == directory.DirectoryGroup: // every node already has a replica; see Votes
		return Step{}, false
	case replicasElsewhere >= p.wanted || g.total >= p.v.ReplicaLimit():
		return Step{}, false
	}
	return p.add(g, p.target(g), Draining)
}

// removeSurplus removes a replica from a group that has too many voters, if all of them work. It is
// the second step of a move.
func (p *planner) removeSurplus(g *group) (Step, bool) {
	var voters []*directory.ReplicaInfo
	for _, r := range g.staying {
		if g.isDirectoryNonVoter(r) {
			continue
		}
		if !p.serves(r) {
			return Step{}, false
		}
		voters = append(voters, r)
	}
	if len(voters) <= p.wanted {
		return Step{}, false
	}
	if g.id == directory.DirectoryGroup && len(voters) <= Voters(p.v, g.id) {
		return Step{}, false
	}
	if g.id == directory.DirectoryGroup && g.leaving {
		return Step{}, false // the leaving replica may be dead, and Raft still counts it
	}
	return p.leave(g, p.mostExpendable(g, voters), Surplus)
}

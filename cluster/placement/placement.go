// Package placement decides where replicas should be ([Next]), which of them may vote ([Votes]) and
// which should lead ([NextLead]).
//
// The directory's leader calls these functions with its view and the nodes' [Health]. It carries out the step that it gets and
// calls again, until there is none. The functions use no clock, no randomness and no state, and are safe for concurrent use.
//
// Where these comments speak of moving replicas, a draining node is one for which [directory.NodeInfo.Emptying] is true. A drain
// that concerns only leaderships moves no replica.
package placement

import (
	"slices"

	"cloakroom/cluster/directory"
)

// Health is the health of the nodes, by name, as the directory's leader sees it. A nil Alive means that
// all nodes are alive, and a nil Dead that none is dead.
type Health struct {
	Alive map[string]bool // nodes that answered recently
	// Dead holds the nodes that have been silent for so long that their replicas are replaced.
	Dead map[string]bool
	// DiskFull holds the nodes whose disks are nearly full. They lead a group that is kept on disk only
	// if no other node can.
	DiskFull map[string]bool
	// Built holds the IDs of replicas that have their state, and only wait for a vote; see [DefersSecondVote].
	Built map[string]bool
}

// alive reports whether a node answered recently.
func (s *Health) alive(node string) bool { return s.Alive == nil || s.Alive[node] }

// Kind is what a [Step] asks for.
type Kind uint8

// The kinds.
const (
	Add   Kind = iota // add a replica of Group on Node
	Leave             // remove Replica from Group
)

// Reason is why a step is taken, for logs.
type Reason string

// The reasons, in order of priority.
const (
	Dead       Reason = "its node is dead"
	Missing    Reason = "a replica is missing"
	Draining   Reason = "its node is being drained"
	Surplus    Reason = "there is one more than needed"
	Zones      Reason = "two are in one zone"
	Unbalanced Reason = "nodes hold unequally many"
)

// Step is one small change of one group.
type Step struct {
	Kind  Kind
	Group directory.GroupID
	Why   Reason
	Seen  uint64 // epoch of the view; the directory refuses the step if the group has changed since

	Node, Incarnation string // a node of the view and its incarnation; Add only
	Replica           string // the Raft server ID; Leave only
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
// if there are three, and no node holds two replicas more than another. At most installs replicas of
// shards are built on one node at a time.
//
// Next first replaces replicas on dead nodes, then adds missing ones, drains nodes, removes surplus
// replicas, and balances. The directory comes before the shards, and the shards go in order. There is
// no step while half of the nodes have just fallen silent, because the caller may itself be cut off. A group
// without a majority of living voters is skipped, because it has no leader to carry out a step.
func Next(v *directory.View, health Health, installs int) (Step, bool) {
	p := newPlanner(v, health, installs)
	if !p.quorate() {
		return Step{}, false
	}
	for _, find := range []func(*group) (Step, bool){p.replaceDead, p.addMissing, p.drain, p.removeSurplus} {
		for i := range p.groups {
			if step, found := find(&p.groups[i]); found {
				return step, true
			}
		}
	}
	return p.balance()
}

// planner indexes a view for the search for the next step.
type planner struct {
	v        *directory.View
	s        Health
	installs int
	wanted   int // voters that every group needs; the directory may have more
	nodes    map[string]*nodeState
	order    []*nodeState // sorted by name
	groups   []group      // the groups that can change
	unloaded int          // shards that a restore has yet to load, which cannot change
	zoned    bool
}

// nodeState is a node that may hold replicas, with its load and health.
type nodeState struct {
	*directory.NodeInfo
	load       int  // replicas of shards, except those that are leaving
	installing int  // how many of those are still receiving their shard's state
	alive      bool // the node answered recently
	dead       bool
	replaced   bool // the node is silent, and holds nothing any more
	accepting  bool // the node may be given replicas
}

// group is one Raft group. staying holds its replicas that are not leaving.
type group struct {
	id      directory.GroupID
	total   int // number of replicas, including leaving ones
	staying []*directory.ReplicaInfo
	leaving bool // a replica is leaving
}

func newPlanner(v *directory.View, health Health, installs int) *planner {
	p := &planner{
		v:        v,
		s:        health,
		installs: installs,
		wanted:   v.Wanted(),
		nodes:    make(map[string]*nodeState),
		zoned:    countZones(v) >= zonesNeeded,
	}
	for i := range v.Nodes {
		n := &v.Nodes[i]
		if !n.Active() {
			continue
		}
		alive := health.alive(n.Name)
		dead := !alive && health.Dead[n.Name]
		p.order = append(p.order, &nodeState{NodeInfo: n, alive: alive, dead: dead, replaced: !alive && v.Holds(n.Name) == 0, accepting: alive && !n.Emptying()})
		p.nodes[n.Name] = p.order[len(p.order)-1]
	}
	restoring := v.Restoring()
	for g := range v.Groups() {
		info, _ := v.Group(g)
		group := group{id: g, total: len(info.Replicas)}
		for i := range info.Replicas {
			r := &info.Replicas[i]
			if r.State == directory.Leaving {
				group.leaving = true
				continue
			}
			group.staying = append(group.staying, r)
			if at := p.nodes[r.Node]; at != nil && g != directory.DirectoryGroup {
				at.load++
			}
		}
		if shard, ok := g.Shard(); ok && restoring && v.Shards[shard].InBackup() {
			p.unloaded++
		} else if p.canElect(&group) {
			p.groups = append(p.groups, group)
			p.countInstalls(&group)
		}
	}
	return p
}

// countInstalls adds the replicas of g that are still receiving the shard's state to their nodes' installing counts.
func (p *planner) countInstalls(g *group) {
	for _, r := range g.staying {
		if at := p.nodes[r.Node]; at != nil && g.id != directory.DirectoryGroup && r.State == directory.Preparing && !p.s.Built[r.ID] {
			at.installing++
		}
	}
}

// quorate reports whether more than half of the nodes are alive. Nodes that are already dead or replaced do not count: they stay
// members until somebody removes them, and could outnumber the others.
func (p *planner) quorate() bool {
	alive, silent := 0, 0
	for _, n := range p.order {
		if n.alive {
			alive++
		} else if !n.dead && !n.replaced {
			silent++
		}
	}
	return alive > silent
}

// canElect reports whether a majority of the voters of g is alive, so that it can have a leader.
func (p *planner) canElect(g *group) bool {
	voters, alive := 0, 0
	for _, r := range g.staying {
		if r.State != directory.Voter {
			continue
		}
		voters++
		if p.v.LogSurvives(r) && p.s.alive(r.Node) {
			alive++
		}
	}
	return alive > voters/2
}

// nodeOf returns the node of a replica. It is not nil for the groups in p.groups: a replica on an
// unlisted node is the last voter of a past incarnation, and its group is skipped.
func (p *planner) nodeOf(r *directory.ReplicaInfo) *nodeState { return p.nodes[r.Node] }

func (p *planner) add(g *group, on *nodeState, why Reason) (Step, bool) {
	return Step{Kind: Add, Group: g.id, Why: why, Seen: p.v.Epoch, Node: on.Name, Incarnation: on.Incarnation}, true
}

func (p *planner) leave(g *group, r *directory.ReplicaInfo, why Reason) (Step, bool) {
	return Step{Kind: Leave, Group: g.id, Why: why, Seen: p.v.Epoch, Replica: r.ID}, true
}

// replaceDead adds a successor for a replica on a dead node, and removes the dead replica once the group has enough voters
// without it. Until then the dead replica stays: its node may return, and a group that had begun to remove the replica could not
// use it to recover. It also stays if no node can take a successor. A dead non-voter of the directory is removed only if the
// group has over half of directory.MaxReplicas, to keep room for new nodes.
func (p *planner) replaceDead(g *group) (Step, bool) {
	var gone *directory.ReplicaInfo
	living := group{id: g.id, total: g.total}
	for _, r := range g.staying {
		switch {
		case !p.nodeOf(r).dead:
			living.staying = append(living.staying, r)
		case gone == nil && (g.id != directory.DirectoryGroup || r.State == directory.Voter || g.total > directory.MaxReplicas/2):
			gone = r
		}
	}
	switch {
	case gone == nil:
		return Step{}, false
	case p.liveVoters(g) >= p.wanted, gone.State == directory.Preparing && p.bestTarget(&living) != nil:
		return p.leave(g, gone, Dead)
	case g.id == directory.DirectoryGroup: // every node already has a replica; see Votes
		return Step{}, false
	case len(living.staying) >= p.wanted || g.total >= directory.MaxReplicas:
		return Step{}, false // the successor is still catching up
	}
	if n := p.pick(&living, func(n *nodeState) bool { return n.accepting && !p.atInstallLimit(g, n) }); n != nil {
		return p.add(g, n, Dead)
	}
	return Step{}, false
}

// liveVoters counts the voters of g on living nodes.
func (p *planner) liveVoters(g *group) (n int) {
	for _, r := range g.staying {
		if r.State == directory.Voter && p.nodeOf(r).alive {
			n++
		}
	}
	return n
}

// bestTarget returns the node that should take the next replica of g, or nil. It ignores the limit
// on installs.
func (p *planner) bestTarget(g *group) *nodeState {
	return p.pick(g, func(n *nodeState) bool { return n.accepting })
}

// addMissing adds a replica to a group that has too few. A draining node takes one only if no other can.
func (p *planner) addMissing(g *group) (Step, bool) {
	if len(g.staying) >= p.wanted || g.total >= directory.MaxReplicas {
		return Step{}, false
	}
	if n := p.bestTarget(g); n != nil {
		if p.atInstallLimit(g, n) {
			if n = p.pick(g, func(n *nodeState) bool { return n.accepting && !p.atInstallLimit(g, n) }); n == nil {
				return Step{}, false // wait: an install will finish soon
			}
		}
		return p.add(g, n, Missing)
	}
	if n := p.pick(g, func(n *nodeState) bool { return n.alive && !p.atInstallLimit(g, n) }); n != nil {
		return p.add(g, n, Missing)
	}
	return Step{}, false
}

// atInstallLimit reports whether as many replicas on n are receiving their state as may do so at once. The limit does not apply
// to the directory.
func (p *planner) atInstallLimit(g *group, n *nodeState) bool {
	return g.id != directory.DirectoryGroup && n.installing >= p.installs
}

// drain removes a replica from a draining node once the group has enough voters elsewhere, and adds replicas elsewhere until
// then. A non-voting replica of the directory stays, because the node gets its view from it.
func (p *planner) drain(g *group) (Step, bool) {
	var here *directory.ReplicaInfo
	elsewhere, votes := 0, 0
	for _, r := range g.staying {
		switch n := p.nodeOf(r); {
		case n.Emptying():
			if g.id != directory.DirectoryGroup || r.State == directory.Voter {
				here = r
			}
		case n.alive:
			elsewhere++
			if r.State == directory.Voter {
				votes++
			}
		default:
			elsewhere++ // the node will either return or be declared dead
		}
	}
	switch {
	case here == nil:
		return Step{}, false
	case votes >= p.wanted, here.State == directory.Preparing && elsewhere >= p.wanted:
		return p.leave(g, here, Draining)
	case g.id == directory.DirectoryGroup || elsewhere >= p.wanted || g.total >= directory.MaxReplicas:
		return Step{}, false
	}
	if n := p.pick(g, func(n *nodeState) bool { return n.accepting && !p.atInstallLimit(g, n) }); n != nil {
		return p.add(g, n, Draining)
	}
	return Step{}, false
}

// removeSurplus removes a replica from a group that has too many voters, if all of them are alive. It is
// the second step of a move.
func (p *planner) removeSurplus(g *group) (Step, bool) {
	var voters []*directory.ReplicaInfo
	for _, r := range g.staying {
		n := p.nodeOf(r)
		if g.id == directory.DirectoryGroup && r.State != directory.Voter {
			continue
		}
		if r.State != directory.Voter || !n.alive {
			return Step{}, false
		}
		voters = append(voters, r)
	}
	if len(voters) <= Voters(p.v, g.id) {
		return Step{}, false
	}
	if g.id == directory.DirectoryGroup && g.leaving {
		return Step{}, false // the leaving replica may be dead, and Raft still counts it
	}
	return p.leave(g, p.mostExpendable(voters), Surplus)
}

// mostExpendable returns the best replica to remove. If any is on a draining node, it chooses among
// those; otherwise their new successors would be removed and rebuilt forever. It prefers, in order: the
// replica whose removal leaves the most zones, the one in the zone with the most replicas, the one on
// the node with the highest load, and the last in the list.
func (p *planner) mostExpendable(replicas []*directory.ReplicaInfo) *directory.ReplicaInfo {
	var best *directory.ReplicaInfo
	var bestScore [3]int
	draining := slices.ContainsFunc(replicas, func(r *directory.ReplicaInfo) bool { return p.nodeOf(r).Emptying() })
	for _, r := range replicas {
		if draining && !p.nodeOf(r).Emptying() {
			continue
		}
		score := [3]int{p.zonesOf(replicas, r), p.inZone(replicas, p.nodeOf(r).Zone), p.nodeOf(r).load}
		if best == nil || slices.Compare(score[:], bestScore[:]) >= 0 {
			best, bestScore = r, score
		}
	}
	return best
}

// inZone counts the replicas in a zone; 0 if zones don't count.
func (p *planner) inZone(replicas []*directory.ReplicaInfo, zone string) (n int) {
	for _, r := range replicas {
		if p.zoned && p.nodeOf(r).Zone == zone {
			n++
		}
	}
	return n
}

// zonesOf counts the zones of replicas, leaving out the replica but. It returns 0 if zones don't count.
func (p *planner) zonesOf(replicas []*directory.ReplicaInfo, but *directory.ReplicaInfo) int {
	if !p.zoned {
		return 0
	}
	zones := make(map[string]bool)
	for _, r := range replicas {
		if r != but {
			zones[p.nodeOf(r).Zone] = true
		}
	}
	return len(zones)
}

// pick returns the best node for a new replica of g, or nil. It considers the nodes that have no replica
// of g and for which fits returns true. It prefers, in order: a zone without a replica of g, the lowest
// load, and the first name.
func (p *planner) pick(g *group, fits func(*nodeState) bool) *nodeState {
	holds, zones := make(map[string]bool), make(map[string]bool)
	for _, r := range g.staying {
		holds[r.Node] = true
		zones[p.nodeOf(r).Zone] = true
	}
	var best *nodeState
	better := func(n *nodeState) bool {
		if best == nil {
			return true
		}
		if p.zoned && zones[n.Zone] != zones[best.Zone] {
			return !zones[n.Zone]
		}
		return n.load < best.load // p.order is sorted, so the first name wins a tie
	}
	for _, n := range p.order {
		if !holds[n.Name] && fits(n) && better(n) {
			best = n
		}
	}
	return best
}

// countZones counts the distinct zones of the nodes that may hold replicas.
func countZones(v *directory.View) int {
	zones := make(map[string]bool)
	for i := range v.Nodes {
		if n := &v.Nodes[i]; n.Active() && n.Zone != "" {
			zones[n.Zone] = true
		}
	}
	return len(zones)
}

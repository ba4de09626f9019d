package placement

import (
	"cmp"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
)

// planner indexes a view for the search for the next step.
type planner struct {
	v         *directory.View
	s         Health
	installs  int
	wanted    int // voters that every group needs; the directory may have more
	nodes     map[string]*nodeState
	order     []*nodeState    // sorted by name
	groups    []*group        // the groups that can change
	waiting   []*group        // those of them that need a replica for which no node has room
	failed    map[string]bool // IDs of the replicas that have failed
	stopped   bool            // a group cannot elect a leader
	restoring bool
	zoned     bool

	readReplicas map[string]bool // by ID; includes those that are leaving
}

// nodeState is a node that may hold replicas, with its load and health.
type nodeState struct {
	*directory.NodeInfo
	capacity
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
	leaving bool  // a replica is leaving
	size    int64 // record memory of one replica
	sized   bool  // size is reliable enough to place a replica

	readReplicas []directory.ReplicaInfo // including leaving ones
}

// isOn reports whether g has a staying replica on n.
func (g *group) isOn(n *nodeState) bool {
	return slices.ContainsFunc(g.staying, func(r *directory.ReplicaInfo) bool { return r.Node == n.Name })
}

// isDirectoryNonVoter reports whether g is the directory and its replica r has no vote. Every node has a replica of
// the directory, from which it gets its view.
func (g *group) isDirectoryNonVoter(r *directory.ReplicaInfo) bool {
	return g.id == directory.DirectoryGroup && r.State != directory.Voter
}

// newGroup returns the group of the view with that id, without its size.
func newGroup(v *directory.View, id directory.GroupID) *group {
	info, _ := v.Group(id)
	g := &group{id: id, total: len(info.Replicas), readReplicas: info.ReadReplicas}
	for i := range info.Replicas {
		r := &info.Replicas[i]
		if r.State == directory.Leaving {
			g.leaving = true
		} else {
			g.staying = append(g.staying, r)
		}
	}
	return g
}

// newPlanner indexes the active nodes of the view, and the groups that can change.
func newPlanner(v *directory.View, health Health, installs int) *planner {
	p := &planner{
		v:         v,
		s:         health,
		installs:  installs,
		wanted:    v.Wanted(),
		nodes:     make(map[string]*nodeState),
		failed:    make(map[string]bool),
		restoring: v.Restoring(),
		zoned:     countZones(v) >= zonesNeeded,

		readReplicas: readReplicaIDs(v),
	}
	for i := range v.Nodes {
		n := &v.Nodes[i]
		if !n.Active() {
			continue
		}
		alive := health.alive(n.Name)
		state := &nodeState{
			NodeInfo:  n,
			alive:     alive,
			dead:      !alive && health.Dead[n.Name],
			replaced:  !alive && v.Holds(n.Name) == 0,
			accepting: alive && !n.Emptying(),
		}
		p.addNode(state)
		p.readUsage(state)
	}
	for id := range v.Groups() {
		g := newGroup(v, id)
		p.measure(g)
		shard, isShard := id.Shard()
		if isShard && p.restoring && v.Shards[shard].InBackup() {
			continue // the shard cannot change until it is loaded
		}
		if !p.canElect(g) {
			p.stopped = true
			continue
		}
		p.groups = append(p.groups, g)
		p.countInstalls(g)
	}
	return p
}

func (p *planner) addNode(n *nodeState) {
	p.order = append(p.order, n)
	p.nodes[n.Name] = n
}

// sortGroups puts the directory first, and then the shards with the fewest copies.
func (p *planner) sortGroups() {
	var copies [cloakroom.MaxShards + 1]int
	for _, g := range p.groups {
		if g.id != directory.DirectoryGroup {
			copies[g.id] = min(p.copies(g), p.wanted)
		}
	}
	slices.SortFunc(p.groups, func(a, b *group) int {
		return cmp.Or(copies[a.id]-copies[b.id], cmp.Compare(a.id, b.id))
	})
}

// lost reports whether a replica needs a successor: its node is dead, or it has failed on a node that is too small
// for its replicas.
func (p *planner) lost(r *directory.ReplicaInfo) bool {
	n := p.nodeOf(r)
	if n.dead {
		return true
	}
	return p.failed[r.ID] && n.overfull()
}

// serves reports whether a replica votes, and is known to work.
func (p *planner) serves(r *directory.ReplicaInfo) bool {
	n := p.nodeOf(r)
	return r.State == directory.Voter && n.alive && n.reported && !p.failed[r.ID]
}

// installing reports whether a replica of a shard is still receiving its state.
func (p *planner) installing(r *directory.ReplicaInfo) bool {
	return r.State == directory.Preparing && !p.s.Built[r.ID] && !p.failed[r.ID]
}

// departs reports whether a replica is lost, or on a draining node.
func (p *planner) departs(r *directory.ReplicaInfo) bool { return p.lost(r) || p.nodeOf(r).Emptying() }

// liveVoters counts the voters of g that work.
func (p *planner) liveVoters(g *group) int { return count(g.staying, p.serves) }

// copies counts the replicas of g that are not lost, including those on their way.
func (p *planner) copies(g *group) int { return len(g.staying) - count(g.staying, p.lost) }

// unplaced counts the further replicas that g needs, and that it would get if the nodes had room.
func (p *planner) unplaced(g *group) int {
	needed := p.wanted - len(g.staying) + count(g.staying, p.departs)
	if needed <= 0 {
		return 0
	}
	candidates := count(p.order, func(n *nodeState) bool { return n.accepting && !g.isOn(n) })
	return min(needed, candidates)
}

func count[T any](list []T, matches func(T) bool) (n int) {
	for _, item := range list {
		if matches(item) {
			n++
		}
	}
	return n
}

// countInstalls adds the replicas of g that are still receiving the shard's state to their nodes' installing counts.
func (p *planner) countInstalls(g *group) {
	for _, r := range g.staying {
		if at := p.nodes[r.Node]; at != nil && g.id != directory.DirectoryGroup && p.installing(r) {
			at.installing++
		}
	}
}

// quorate reports whether more than half of the nodes are alive. Nodes that are already dead or replaced do not
// count: they stay members until somebody removes them, and could outnumber the others.
func (p *planner) quorate() bool {
	var alive, silent int
	for _, n := range p.order {
		if n.alive {
			alive++
		} else if !n.dead && !n.replaced {
			silent++
		}
	}
	return alive > silent
}

// canElect reports whether a majority of the voters of g works, so that it can have a leader.
func (p *planner) canElect(g *group) bool {
	var voters, alive int
	for _, r := range g.staying {
		if r.State != directory.Voter {
			continue
		}
		voters++
		if p.v.LogSurvives(r) && p.s.alive(r.Node) && !p.failed[r.ID] {
			alive++
		}
	}
	return alive > voters/2
}

// nodeOf returns the node of a replica. It is not nil for the groups in p.groups: a replica on an
// unlisted node is the last voter of a past incarnation, and its group is skipped.
func (p *planner) nodeOf(r *directory.ReplicaInfo) *nodeState { return p.nodes[r.Node] }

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

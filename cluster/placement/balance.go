package placement

import (
	"cloakroom/cluster/directory"
)

// balance starts a move that spreads a group over more zones or evens out the load. It adds a replica,
// and removeSurplus later removes another. It does nothing while other changes are in progress or any
// node is silent, because that node's replicas may have to be replaced.
func (p *planner) balance() (Step, bool) {
	if !p.canBalance() {
		return Step{}, false
	}
	for i := range p.groups {
		if step, found := p.spread(&p.groups[i]); found {
			return step, true
		}
	}
	var best struct {
		g    *group
		n    *nodeState
		gain int
	}
	for i := range p.groups {
		g := &p.groups[i]
		if !p.movable(g) {
			continue
		}
		for _, n := range p.order {
			if !p.canTake(g, n) {
				continue
			}
			from := p.nodeOf(p.mostExpendable(withReplicaOn(g, n)))
			if gain := from.load - n.load; from != n && gain >= 2 && gain > best.gain {
				best.g, best.n, best.gain = g, n, gain
			}
		}
	}
	if best.g == nil {
		return Step{}, false
	}
	return p.add(best.g, best.n, Unbalanced)
}

// canBalance reports whether all nodes are alive or replaced, and the only changes in progress are fewer than
// maxMoves moves. As a side effect, it subtracts from each node's load the replicas that these moves
// will remove.
func (p *planner) canBalance() bool {
	for _, n := range p.order {
		if !n.alive && !(n.dead && n.replaced) {
			return false
		}
	}
	if len(p.groups)+p.unloaded <= len(p.v.Shards) {
		return false // p.groups lacks a shard or the directory, which therefore cannot elect a leader
	}
	moves := 0
	for i := range p.groups {
		g := &p.groups[i]
		preparing := false
		for _, r := range g.staying {
			preparing = preparing || r.State == directory.Preparing && g.id != directory.DirectoryGroup
		}
		surplus := g.id != directory.DirectoryGroup && len(g.staying) > p.wanted
		if surplus {
			moves++
			p.nodeOf(p.mostExpendable(g.staying)).load--
		} else if g.leaving || preparing {
			return false
		}
	}
	return moves < maxMoves
}

// movable reports whether a replica of g may move for balance.
func (p *planner) movable(g *group) bool {
	return g.id != directory.DirectoryGroup && len(g.staying) == p.wanted && g.total < directory.MaxReplicas
}

// canTake reports whether n may be given a replica of g.
func (p *planner) canTake(g *group, n *nodeState) bool {
	if !n.accepting || p.atInstallLimit(g, n) {
		return false
	}
	for _, r := range g.staying {
		if r.Node == n.Name {
			return false
		}
	}
	return true
}

// withReplicaOn returns the staying replicas of g plus a new one on n.
func withReplicaOn(g *group, n *nodeState) []*directory.ReplicaInfo {
	return append(append([]*directory.ReplicaInfo{}, g.staying...), &directory.ReplicaInfo{Node: n.Name, Incarnation: n.Incarnation})
}

// spread adds a replica if moving one would put g into more zones.
func (p *planner) spread(g *group) (Step, bool) {
	if !p.zoned || !p.movable(g) {
		return Step{}, false
	}
	var best *nodeState
	for _, n := range p.order {
		if !p.canTake(g, n) {
			continue
		}
		more := withReplicaOn(g, n)
		if p.zonesOf(more, p.mostExpendable(more)) > p.zonesOf(g.staying, nil) && (best == nil || n.load < best.load) {
			best = n
		}
	}
	if best == nil {
		return Step{}, false
	}
	return p.add(g, best, Zones)
}

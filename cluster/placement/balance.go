package placement

import (
	"cloakroom/cluster/directory"
)

// balance starts a move that spreads a group over more zones or evens out the load. It adds a replica,
// and removeSurplus later removes another. It does nothing while other changes are in progress or any
// node is silent, because that node's replicas may have to be replaced.
func (b *board) balance() (Step, bool) {
	if !b.calm() {
		return Step{}, false
	}
	for i := range b.groups {
		if step, found := b.spread(&b.groups[i]); found {
			return step, true
		}
	}
	var best struct {
		g    *group
		n    *seat
		gain int
	}
	for i := range b.groups {
		g := &b.groups[i]
		if !b.movable(g) {
			continue
		}
		for _, n := range b.order {
			if !b.takes(g, n) {
				continue
			}
			from := b.on(b.spare(with(g, n)))
			if gain := from.load - n.load; from != n && gain >= 2 && gain > best.gain {
				best.g, best.n, best.gain = g, n, gain
			}
		}
	}
	if best.g == nil {
		return Step{}, false
	}
	return b.add(best.g, best.n, Unbalanced)
}

// canBalance reports whether all nodes are alive and the only changes in progress are fewer than
// maxMoves moves. As a side effect, it subtracts from each node's load the replicas that these moves
// will remove.
func (b *board) calm() bool {
	for _, n := range b.order {
		if !n.alive {
			return false
		}
	}
	if len(b.groups) <= len(b.v.Shards) {
		return false // a group is lost
	}
	moves := 0
	for i := range b.groups {
		g := &b.groups[i]
		preparing := false
		for _, r := range g.standing {
			preparing = preparing || r.State == directory.Preparing && g.id != directory.DirectoryGroup
		}
		surplus := g.id != directory.DirectoryGroup && len(g.standing) > b.wanted
		if surplus {
			moves++
			b.on(b.spare(g.standing)).load--
		} else if g.leaving || preparing {
			return false
		}
	}
	return moves < maxMoves
}

// movable reports whether a replica of g may move for balance.
func (b *board) movable(g *group) bool {
	return g.id != directory.DirectoryGroup && len(g.standing) == b.wanted && g.places < directory.MaxReplicas
}

// canTake reports whether n may be given a replica of g.
func (b *board) takes(g *group, n *seat) bool {
	if !n.open || b.full(g, n) {
		return false
	}
	for _, r := range g.standing {
		if r.Node == n.Name {
			return false
		}
	}
	return true
}

// withReplicaOn returns the staying replicas of g plus a new one on n.
func with(g *group, n *seat) []*directory.ReplicaInfo {
	return append(append([]*directory.ReplicaInfo{}, g.standing...), &directory.ReplicaInfo{Node: n.Name, Life: n.Life})
}

// spread adds a replica if moving one would put g into more zones.
func (b *board) spread(g *group) (Step, bool) {
	if !b.zoned || !b.movable(g) {
		return Step{}, false
	}
	var best *seat
	for _, n := range b.order {
		if !b.takes(g, n) {
			continue
		}
		more := with(g, n)
		if b.zonesOf(more, b.spare(more)) > b.zonesOf(g.standing, nil) && (best == nil || n.load < best.load) {
			best = n
		}
	}
	if best == nil {
		return Step{}, false
	}
	return b.add(g, best, Zones)
}

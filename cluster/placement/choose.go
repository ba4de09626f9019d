package placement

import (
	"slices"

	"cloakroom/cluster/directory"
)

// mostExpendable returns the best replica to remove. If any is on a draining node, it chooses among
// those; otherwise their new successors would be removed and rebuilt forever. It prefers, in order: the
// replica whose removal leaves the most zones, the one in the zone with the most replicas, one whose
// removal makes room for a waiting group, the one on the node with the highest pressure, then load, and
// the last in the list.
func (p *planner) mostExpendable(g *group, replicas []*directory.ReplicaInfo) *directory.ReplicaInfo {
	var best *directory.ReplicaInfo
	var bestScore [5]int
	draining := slices.ContainsFunc(replicas, func(r *directory.ReplicaInfo) bool { return p.nodeOf(r).Emptying() })
	for _, r := range replicas {
		if draining && !p.nodeOf(r).Emptying() {
			continue
		}
		n := p.nodeOf(r)
		score := [5]int{p.zonesOf(replicas, r), p.inZone(replicas, n.Zone), p.unblocks(g, r), n.pressure(0), n.load}
		if best == nil || slices.Compare(score[:], bestScore[:]) >= 0 {
			best = r
			bestScore = score
		}
	}
	return best
}

// inZone counts the replicas in a zone. It returns 0 if the cluster has fewer than [zonesNeeded] zones.
func (p *planner) inZone(replicas []*directory.ReplicaInfo, zone string) (n int) {
	for _, r := range replicas {
		if p.zoned && p.nodeOf(r).Zone == zone {
			n++
		}
	}
	return n
}

// zonesOf counts the zones of replicas, leaving out the replica but. It returns 0 if the cluster has fewer than
// [zonesNeeded] zones.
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

// bestTarget returns the node that should take the next replica of g, or nil. That node may be too busy to start now
// ([planner.atInstallLimit]).
func (p *planner) bestTarget(g *group) *nodeState {
	return p.pick(g, func(n *nodeState) bool { return n.accepting })
}

// target returns the node that takes the next replica of g now, or nil. While the best node is at its limit of
// installs, another takes the replica only if it is in an equally good zone and has plenty of room.
func (p *planner) target(g *group) *nodeState {
	best := p.bestTarget(g)
	if best == nil || !p.atInstallLimit(g, best) {
		return best
	}
	return p.pick(g, func(n *nodeState) bool {
		if !n.accepting || p.atInstallLimit(g, n) {
			return false
		}
		plentyOfRoom := n.pressure(g.size) == 0
		return plentyOfRoom && p.sharesZone(g, n) == p.sharesZone(g, best)
	})
}

// atInstallLimit reports whether as many replicas on n are receiving their state as may do so at once. The limit
// does not apply to the directory, or if n has the state already.
func (p *planner) atInstallLimit(g *group, n *nodeState) bool {
	return g.id != directory.DirectoryGroup && n.installing >= p.installs && p.transfers(g, n) > 0
}

// sharesZone counts the replicas of g that will stay in the zone of n. It returns 0 if the cluster has fewer than
// [zonesNeeded] zones.
func (p *planner) sharesZone(g *group, n *nodeState) int {
	if !p.zoned {
		return 0
	}
	return count(g.staying, func(r *directory.ReplicaInfo) bool {
		return p.nodeOf(r).Zone == n.Zone && !p.departs(r)
	})
}

// pick returns the best node for a new replica of g, or nil. It considers the eligible nodes that have no replica
// of g and room for one. It prefers, in order: a zone without a replica of g, a read replica of g that has
// caught up, the lowest pressure, the lowest load, and the first name.
func (p *planner) pick(g *group, eligible func(*nodeState) bool) (best *nodeState) {
	var bestScore [4]int
	for _, n := range p.order { // p.order is sorted, so the first name wins a tie
		if g.isOn(n) || !eligible(n) || !p.fits(g, n, 0) {
			continue
		}
		score := [4]int{p.sharesZone(g, n), p.transfers(g, n), n.pressure(g.size), n.load}
		if best == nil || slices.Compare(score[:], bestScore[:]) < 0 {
			best = n
			bestScore = score
		}
	}
	return best
}

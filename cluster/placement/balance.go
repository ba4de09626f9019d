package placement

import (
	"slices"

	"cloakroom/cluster/directory"
)

// balance starts the most useful move. It adds a replica, and [planner.removeSurplus] later removes another. The
// replicas that the moves in progress will remove already count as leaving, so that no imbalance is corrected twice.
func (p *planner) balance() (Step, bool) {
	moves := 0
	for _, g := range p.groups {
		hasSurplus := g.id != directory.DirectoryGroup && len(g.staying) > p.wanted
		if hasSurplus && !slices.Contains(p.waiting, g) {
			moves++
			old := p.mostExpendable(g, g.staying)
			p.assumeLeaving(g, old, 1)
			defer p.assumeLeaving(g, old, -1)
		}
	}
	if moves >= maxMoves {
		return Step{}, false
	}
	hasLeaving := func(n *nodeState) bool { return n.leaving > 0 }
	freeing := !p.stopped && slices.ContainsFunc(p.order, hasLeaving) // a stopped group drops no replica
	roomExpected := moves > 0 || freeing
	if len(p.waiting) > 0 && roomExpected {
		return Step{}, false // a waiting group may be about to get its room
	}
	return p.bestMove()
}

// bestMove returns the first step of the move with the highest score, or false if no move is useful.
func (p *planner) bestMove() (Step, bool) {
	var best Step
	var bestScore moveScore
	quiet := p.quiet()
	for _, g := range p.groups {
		if !p.movable(g) {
			continue
		}
		for _, n := range p.order {
			if !n.accepting || p.atInstallLimit(g, n) || g.isOn(n) || !p.fits(g, n, 0) {
				continue
			}
			why, score := p.rateMove(g, n, quiet)
			if slices.Compare(score[:], bestScore[:]) > 0 {
				best, _ = p.add(g, n, why)
				bestScore = score
			}
		}
	}
	return best, best.Why != ""
}

// assumeLeaving counts a replica as leaving, or with a sign of -1 as staying again.
func (p *planner) assumeLeaving(g *group, r *directory.ReplicaInfo, sign int) {
	p.charge(g, r, -sign)
	p.nodeOf(r).leaving += int64(sign) * p.sizeOf(g, r)
}

// moveScore orders moves: by their reason, the pressure on the giver, whether the state must be transferred, the
// pressure on the receiver, and the difference of the loads. It is zero for a useless move.
type moveScore [5]int

// rateMove rates the move that begins with a new replica of g on the node to. From the highest rank down, a move makes
// room for a group that waits for it, gives g another zone, relieves a node above the high watermark, or evens out the
// numbers of replicas. Moves for zones and numbers need a [planner.quiet] cluster.
func (p *planner) rateMove(g *group, to *nodeState, quiet bool) (Reason, moveScore) {
	added := &directory.ReplicaInfo{Node: to.Name}
	more := append(slices.Clip(g.staying), added)
	p.charge(g, added, 1)
	defer p.charge(g, added, -1)
	old := p.mostExpendable(g, more)
	from := p.nodeOf(old)
	score := func(rank int) moveScore {
		return moveScore{rank, from.pressure(0), -p.transfers(g, to), -to.pressure(0), from.load - to.load}
	}
	if from == to {
		return "", moveScore{} // the new replica would be the one to leave
	}
	if from.Emptying() {
		return "", moveScore{} // drain moves that replica
	}
	if p.unblocks(g, old) > 0 {
		return Memory, score(4)
	}
	gainsZone := quiet && p.zonesOf(more, old) > p.zonesOf(g.staying, nil)
	if gainsZone && to.fill(0) <= max(highWatermark, p.highestFill(g)+equallyFull) {
		return Zones, score(3)
	}
	relieves := !from.byCount && to.fill(0) <= from.fill(0)-minRelief
	if relieves && from.fill(0) > highWatermark {
		return Memory, score(2)
	}
	memoryAllows := relieves || to.pressure(0) == 0
	if quiet && from.load > to.load && memoryAllows {
		return Unbalanced, score(1)
	}
	return "", moveScore{}
}

// quiet reports whether moves are the only changes in progress, every group can elect a leader, and no node is
// silent. The replicas of a silent node may have to be replaced.
func (p *planner) quiet() bool {
	silent := func(n *nodeState) bool {
		gone := n.dead && n.replaced
		return !n.alive && !gone
	}
	changing := func(g *group) bool {
		if g.id == directory.DirectoryGroup {
			return g.leaving
		}
		if len(g.staying) > p.wanted {
			return false // the change is a move
		}
		return g.leaving || slices.ContainsFunc(g.staying, p.installing)
	}
	return !p.stopped && !slices.ContainsFunc(p.order, silent) && !slices.ContainsFunc(p.groups, changing)
}

// movable reports whether a replica of g may move for balance.
func (p *planner) movable(g *group) bool {
	return g.id != directory.DirectoryGroup && g.total == p.wanted && p.liveVoters(g) == p.wanted
}

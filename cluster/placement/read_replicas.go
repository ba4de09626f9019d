package placement

import (
	"cloakroom/cluster/directory"
)

// A node adds a read replica up to the first mark of each pair, and drops one beyond the second. DESIGN.md explains
// them.
const (
	addUpToFill   = 0.6
	dropAboveFill = highWatermark

	addDownToDisk = 2048 << 20
	dropBelowDisk = 1536 << 20
)

// NodeRoom is what a node really has, in bytes. Its replicas that are on their way count at their full size.
type NodeRoom struct {
	Used     int64 // record memory
	Usable   int64 // the record memory that deposits may fill, see [Room]; 0 if there is no limit
	FreeDisk int64 // math.MaxInt64 if the shards are not on disk
}

// FitsReadReplica reports whether the node has room for a further read replica of that size.
func (r NodeRoom) FitsReadReplica(size int64) bool {
	memoryFits := r.Usable == 0 || float64(r.Used+2*size) <= addUpToFill*float64(r.Usable)
	diskFits := r.FreeDisk >= addDownToDisk+6*size
	return memoryFits && diskFits
}

// MustDropReadReplica reports whether the node is too full to keep all its read replicas. size is that of a shard.
func (r NodeRoom) MustDropReadReplica(size int64) bool {
	memoryShort := r.Usable > 0 && float64(r.Used) > dropAboveFill*float64(r.Usable)
	diskShort := r.FreeDisk < dropBelowDisk+2*size
	return memoryShort || diskShort
}

// readReplicaIDs returns the IDs of all read replicas.
func readReplicaIDs(v *directory.View) map[string]bool {
	ids := make(map[string]bool)
	for i := range v.Shards {
		for _, r := range v.Shards[i].ReadReplicas {
			ids[r.ID] = true
		}
	}
	return ids
}

// readReplicaOn returns the ID of the read replica of g on n, or "" if n has none that stays.
func (g *group) readReplicaOn(n *nodeState) string {
	for i := range g.readReplicas {
		if r := &g.readReplicas[i]; r.Node == n.Name && r.State == directory.ReadOnly {
			return r.ID
		}
	}
	return ""
}

// transfers returns 0 if n has a read replica of g that has caught up, and otherwise 1: a new replica there needs the
// whole state. It is a number because it is a part of scores.
func (p *planner) transfers(g *group, n *nodeState) int {
	id := g.readReplicaOn(n)
	if id != "" && p.s.Usage[n.Name].Replicas[id].Leased {
		return 0
	}
	return 1
}

// removeReadReplica returns a step for the first read replica that must leave.
func (p *planner) removeReadReplica() (Step, bool) {
	for _, g := range p.groups {
		for i := range g.readReplicas {
			r := &g.readReplicas[i]
			if why := p.whyReadReplicaLeaves(g, r); why != "" {
				return p.leave(g, r, why)
			}
		}
	}
	return Step{}, false
}

// whyReadReplicaLeaves returns the reason for which r must begin to leave, or "". Its node decides about room.
func (p *planner) whyReadReplicaLeaves(g *group, r *directory.ReplicaInfo) Reason {
	n := p.nodeOf(r)
	switch {
	case r.State == directory.Leaving:
		return ""
	case !p.v.Settings.ReadReplicas:
		return TurnedOff
	case n == nil || n.dead:
		return Dead
	case n.Emptying():
		return Draining
	case !r.Durable && p.v.NewReplicaDurable(g.id, r.Node):
		return InMemory
	}
	return ""
}

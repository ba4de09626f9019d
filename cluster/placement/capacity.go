package placement

import (
	"math"

	"cloakroom/cluster/directory"
)

// The watermarks are fractions of the record memory that deposits may fill. DESIGN.md explains them.
const (
	lowWatermark  = 0.5  // above it, a node gets no replica merely to even out the counts
	highWatermark = 0.7  // above it, a node gives replicas to nodes that are less full
	minRelief     = 0.02 // how much less full such a node must still be afterwards
	equallyFull   = 0.01 // nodes of the same size that hold the same shards may differ by this much
)

// leastLeft is the record memory that a full batch of deposits may need.
const leastLeft = 1 << 20

// Usage is a node's report on its record memory, in bytes. It travels between nodes as JSON under these field names.
type Usage struct {
	Used, Limit int64 // a Limit of 0 means that there is none
	// Disk is what can be written before the disk is nearly full. It is negative if the disk already is.
	Disk       int64
	Replicas   map[string]ReplicaUsage // the replicas of shards, by ID
	Compacting bool                    `json:",omitzero"` // Used and the sizes of the replicas are about to fall
	// Silent has the last Limit that the node has heard from each node that is silent now.
	Silent map[string]int64 `json:",omitempty"`
}

// ReplicaUsage is the part of a [Usage] about one replica.
type ReplicaUsage struct {
	Bytes  int64 // its records, and its share of the search index
	Leads  bool
	Failed bool // it has stopped, and has not caught up since
	Leased bool `json:",omitzero"` // it has a read lease, so it has caught up
}

// capacity is the room on one node, in bytes.
type capacity struct {
	reported      bool
	byCount       bool  // the watermarks do not apply
	limit, usable int64 // usable is limit without the reserve; both are 0 if there is no limit
	held          int64 // the staying replicas, with those on their way at their full size
	leaving       int64 // the other replicas
	other         int64 // memory in use that belongs to no replica
	disk          int64 // see [Usage.Disk]
	incoming      int64 // what the replicas on their way will still write to the disk
}

// fill returns the fraction of the usable memory that the staying replicas and so many more bytes take.
// Shards grow alike, so the node with the highest fill is the first to refuse deposits.
func (c *capacity) fill(more int64) float64 {
	if c.usable == 0 {
		return 0
	}
	return float64(c.held+more) / float64(c.usable)
}

// overfull reports whether the staying replicas take more than the usable memory.
func (c *capacity) overfull() bool { return c.fill(0) > 1 }

// diskFits reports whether the disk has room for size bytes, besides the replicas on their way.
func (c *capacity) diskFits(size int64) bool { return c.disk-c.incoming >= size }

// pressure returns by how many thousandths [capacity.fill] is above the low watermark, or 0. During a restore
// (c.byCount) it is always 0, so that the numbers of replicas decide.
func (c *capacity) pressure(more int64) int {
	if c.byCount {
		return 0
	}
	return int(math.Ceil(1000 * max(c.fill(more)-lowWatermark, 0)))
}

// free returns the memory that is left for deposits and further replicas.
func (c *capacity) free() int64 { return c.usable - c.held - c.leaving - c.other }

// readUsage sets the capacity of n. Its read replicas take no room, because they give way. All its other replicas count
// as leaving until [planner.measure] has seen them.
func (p *planner) readUsage(n *nodeState) {
	u, reported := p.s.Usage[n.Name]
	n.reported = reported || p.s.Usage == nil
	p.setLimit(n, u.Limit)
	var readBytes int64
	for id, r := range u.Replicas {
		p.failed[id] = r.Failed
		if p.readReplicas[id] {
			readBytes += r.Bytes
		} else {
			n.leaving += r.Bytes
		}
	}
	n.other = max(u.Used-n.leaving-readBytes, 0)
	n.disk = math.MaxInt64
	if !p.v.StoresOnDisk(directory.ShardGroup(0)) {
		return
	}
	switch {
	case p.s.DiskFull[n.Name]:
		n.disk = -1
	case reported && u.Disk < 0:
		n.disk = u.Disk
	case reported:
		n.disk = u.Disk + min(readBytes, math.MaxInt64-u.Disk)
	}
}

// setLimit sets the record memory of n, and the part of it that replicas may use.
func (p *planner) setLimit(n *nodeState, limit int64) {
	n.limit = limit
	n.usable = Room(limit, len(p.v.Shards))
	if p.restoring {
		// The shards in the backup have no size yet, and only their count makes room for them.
		n.byCount = true
		// A restore plans with its smallest shard, and must not wait for ever because others are larger.
		n.usable += Headroom(limit)
	}
}

// measure sets the size of a shard, and charges its replicas to their nodes. The leader's size counts, because
// any other replica may be behind. Without it, the largest does.
func (p *planner) measure(g *group) {
	if g.id == directory.DirectoryGroup {
		return
	}
	for _, r := range g.staying {
		u := p.s.Usage[r.Node].Replicas[r.ID]
		if u.Leads {
			g.size = u.Bytes
			g.sized = true
			break
		}
		g.size = max(g.size, u.Bytes)
	}
	for _, r := range g.staying {
		if n := p.nodeOf(r); n != nil {
			has := p.s.Usage[r.Node].Replicas[r.ID].Bytes
			p.charge(g, r, 1)
			n.leaving -= has
			if r.State == directory.Preparing {
				n.incoming += max(g.size-has, 0)
			}
		}
	}
}

// sizeOf returns the memory that a replica takes when it is complete.
func (p *planner) sizeOf(g *group, r *directory.ReplicaInfo) int64 {
	return max(g.size, p.s.Usage[r.Node].Replicas[r.ID].Bytes)
}

// charge adds a replica of a shard to the load and memory of its node, or subtracts it if sign is -1.
func (p *planner) charge(g *group, r *directory.ReplicaInfo, sign int) {
	n := p.nodeOf(r)
	n.load += sign
	n.held += int64(sign) * p.sizeOf(g, r)
}

// fits reports whether n has room for a replica of g, once it has freed so many bytes. The replica must leave the
// reserve and the [Headroom]. It may take most of the headroom if the shard is already on a node that is as full, so
// that an equal machine can replace a nearly full one.
func (p *planner) fits(g *group, n *nodeState, freed int64) bool {
	left := n.free() + freed - g.size
	switch {
	case g.id == directory.DirectoryGroup:
		return true
	case !n.reported || !n.diskFits(g.size) || p.s.Avoid[Target{g.id, n.Incarnation}]:
		return false
	case n.limit == 0:
		return true
	case !g.sized || left < 0:
		return false
	case left >= Headroom(n.limit) || p.restoring:
		return true
	}
	// A shard has only one copy at the end of a restore, which may be planned without any headroom.
	onlyCopy := p.wanted > 1 && p.v.Voters(g.id) == 1
	leavesSomeHeadroom := left >= max(Headroom(n.limit)/5, leastLeft)
	if !onlyCopy && !leavesSomeHeadroom {
		return false
	}
	return n.fill(g.size-freed) <= p.highestFill(g)+equallyFull
}

// highestFill returns the highest [capacity.fill] among the nodes that have a working voter of g.
func (p *planner) highestFill(g *group) (fill float64) {
	for _, r := range g.staying {
		if p.serves(r) {
			fill = max(fill, p.nodeOf(r).fill(0))
		}
	}
	return fill
}

// unblocks returns 1 if removing r, a replica of g, would make room on its node for a group that now finds room nowhere
// (p.waiting), and otherwise 0. It is a number because [planner.mostExpendable] uses it in a score.
func (p *planner) unblocks(g *group, r *directory.ReplicaInfo) int {
	n := p.nodeOf(r)
	for _, w := range p.waiting {
		if n.accepting && !w.isOn(n) && p.fits(w, n, p.sizeOf(g, r)) {
			return 1
		}
	}
	return 0
}

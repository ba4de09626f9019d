package placement

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"cloakroom/cluster/directory"
)

// Shortage is the room that a cluster will lack once [Next] has no more steps. The zero value means that it lacks none.
type Shortage struct {
	// Bytes is the size of the replicas that find no room. If all do, it is what the nearly full nodes hold too much.
	Bytes     int64
	Missing   []directory.GroupID            // shards that have too few copies
	Undrained map[string][]directory.GroupID // shards that stay on a draining node, by its name
	Down      []string                       // silent nodes that hold one of those shards
	Disks     []string                       // nodes whose disks are too full for one of those shards
	Full      []string                       // nodes that are nearly full
	// Without, if set, means that the cluster lacks nothing now. The other fields then describe it after the loss of
	// this node.
	Without string
	// Compacting lists the nodes on which compaction is freeing memory, so that the shortage may end by itself.
	Compacting []string
	// Outgrown has the silent nodes that would be full on their return, with the limit that each needs. They do not
	// count in Bytes.
	Outgrown map[string]int64
}

// Remedy has two ways to end a [Shortage]. Either is empty if it cannot help.
type Remedy struct {
	Join []string // the zone of each node that must join; "" if zones do not count
	Like string   // the node whose memory each of them needs

	Raise []string // the nodes that need more memory, if none joins
	Limit int64    // the record memory that each of them needs
}

// FindShortage predicts what the cluster will lack. It counts silent nodes as dead. It finds nothing during a restore,
// or if a living node has not reported its usage.
func FindShortage(v *directory.View, health Health) Shortage {
	p := newForecast(v, health)
	if p == nil {
		return Shortage{}
	}
	outgrown := p.outgrown() // before the forecast moves their replicas
	s := p.shortage(true)
	s.Outgrown = outgrown
	for _, n := range p.order {
		if health.Usage[n.Name].Compacting {
			s.Compacting = append(s.Compacting, n.Name)
		}
	}
	return s
}

// outgrown returns [Shortage.Outgrown]. It leaves out a node whose limit no running node has heard.
func (p *planner) outgrown() map[string]int64 {
	needs := map[string]int64{}
	shards := len(p.v.Shards)
	for _, n := range p.order {
		var limit int64
		for _, u := range p.s.Usage {
			limit = max(limit, u.Silent[n.Name])
		}
		if n.alive || limit == 0 {
			continue
		}
		left := Room(limit, shards) - n.held
		if left < min(Headroom(limit), leastLeft) {
			neededRoom := int64(float64(n.held) / highWatermark)
			needs[n.Name] = LimitFor(shards, 1, 1, neededRoom/int64(shards))
		}
	}
	return needs
}

// FindRemedy returns the fewest further nodes, and the lowest limit, that end s, which is the result of [FindShortage].
func FindRemedy(v *directory.View, health Health, s *Shortage) (r Remedy) {
	if p := newForecast(v, health); p != nil && s.Bytes > 0 {
		p.settle(true)
		r.Raise, r.Limit = p.limitFor(s)
		r.Join, r.Like = p.nodesFor(s)
	}
	return r
}

// newForecast returns a planner for the shards alone, in which all changes in progress have ended. It returns nil if
// it cannot predict.
func newForecast(v *directory.View, health Health) *planner {
	p := newPlanner(v, health, math.MaxInt)
	if p.restoring || slices.ContainsFunc(p.order, func(n *nodeState) bool { return n.alive && !n.reported }) {
		return nil
	}
	for _, n := range p.order {
		n.dead = !n.alive
		n.leaving = 0
	}
	p.groups = slices.DeleteFunc(p.groups, func(g *group) bool { return g.id == directory.DirectoryGroup })
	for _, g := range p.groups {
		g.leaving = false
		g.total = len(g.staying)
		g.sized = true
		g.readReplicas = nil // they come and go, and must not change the advice
		if step, found := p.giveUp(g); found {
			p.apply(step)
		}
		for i, r := range g.staying {
			g.staying[i] = &directory.ReplicaInfo{ID: r.ID, Node: r.Node, State: directory.Voter}
		}
	}
	p.failed = nil
	return p
}

// apply carries out a step of a forecast at once.
func (p *planner) apply(step Step) {
	g := p.groups[slices.IndexFunc(p.groups, func(g *group) bool { return g.id == step.Group })]
	if step.Kind == Add {
		r := &directory.ReplicaInfo{ID: step.Node, Node: step.Node, State: directory.Voter}
		g.staying = append(g.staying, r)
		p.charge(g, r, 1)
		p.nodeOf(r).incoming += g.size
	} else {
		at := slices.IndexFunc(g.staying, func(r *directory.ReplicaInfo) bool { return r.ID == step.Replica })
		p.charge(g, g.staying[at], -1)
		g.staying = slices.Delete(g.staying, at, at+1)
	}
	g.total = len(g.staying)
}

// settle applies steps until there is none. Unless fully is set, it stops as soon as every replica has its place.
func (p *planner) settle(fully bool) {
	const maxStepsPerShard = 64 // the steps end long before that
	for range maxStepsPerShard * len(p.groups) {
		step, found := p.required()
		mayBalance := fully || len(p.waiting) > 0
		if !found && mayBalance {
			step, found = p.balance()
		}
		if !found {
			return
		}
		p.apply(step)
	}
}

// clone returns a copy of p to which steps can be applied without changing p.
func (p *planner) clone() *planner {
	c := *p
	c.nodes = make(map[string]*nodeState)
	c.order = nil
	c.groups = nil
	c.waiting = nil
	for _, n := range p.order {
		c.addNode(new(*n))
	}
	for _, g := range p.groups {
		copied := *g
		copied.staying = slices.Clone(g.staying)
		c.groups = append(c.groups, &copied)
	}
	return &c
}

// shortage settles p and returns what it lacks. If that is nothing and withLoss is set, it returns the most that p
// would lack without one node.
func (p *planner) shortage(withLoss bool) Shortage {
	p.settle(true)
	s := p.waitingShortage()
	var excess int64
	for _, n := range p.order {
		lacks := Headroom(n.limit) - n.free()
		if n.limit > 0 && n.load > 0 && lacks > 0 {
			s.Full = append(s.Full, n.Name)
			excess += lacks
		}
	}
	s.Bytes = cmp.Or(s.Bytes, excess)
	if s.Bytes > 0 || !withLoss || p.wanted == 1 {
		return s
	}
	for i := range p.order {
		if without := p.shortageWithout(i); without.Bytes > s.Bytes {
			s = without
		}
	}
	return s
}

// shortageWithout returns what p would lack after the loss of its node i.
func (p *planner) shortageWithout(i int) Shortage {
	c := p.clone()
	n := c.order[i]
	n.alive = false
	n.dead = true
	n.accepting = false
	c.settle(false)
	s := c.waitingShortage()
	s.Without = n.Name
	return s
}

// suffices reports whether [planner.shortage] would find nothing. It stops at the first loss that leaves too little
// room.
func (p *planner) suffices(withLoss bool) bool {
	if p.shortage(false).Bytes != 0 {
		return false
	}
	if !withLoss {
		return true
	}
	for i := range p.order {
		if p.shortageWithout(i).Bytes != 0 {
			return false
		}
	}
	return true
}

// waitingShortage returns the shortage of the groups that need a replica for which no node has room.
func (p *planner) waitingShortage() Shortage {
	s := Shortage{Undrained: map[string][]directory.GroupID{}}
	for _, g := range p.waiting {
		s.Bytes += int64(p.unplaced(g)) * g.size
		if p.copies(g) < p.wanted {
			s.Missing = append(s.Missing, g.id)
		}
		for _, n := range p.order {
			if n.dead && g.isOn(n) && !slices.Contains(s.Down, n.Name) {
				s.Down = append(s.Down, n.Name)
			}
			if n.Emptying() && g.isOn(n) {
				s.Undrained[n.Name] = append(s.Undrained[n.Name], g.id)
			}
			lacksDisk := n.accepting && !g.isOn(n) && !n.diskFits(g.size)
			if lacksDisk && !slices.Contains(s.Disks, n.Name) {
				s.Disks = append(s.Disks, n.Name)
			}
		}
	}
	slices.Sort(s.Missing)
	return s
}

// nodesFor adds nodes like the largest one to p until s has ended, each in the zone with the least memory. It returns
// their zones and the name of the largest node, or nothing if such nodes cannot help.
func (p *planner) nodesFor(s *Shortage) (zones []string, like string) {
	largest := slices.MaxFunc(p.order, func(a, b *nodeState) int { return cmp.Compare(a.limit, b.limit) })
	if slices.ContainsFunc(p.groups, func(g *group) bool { return g.size > largest.usable-Headroom(largest.limit) }) {
		return nil, ""
	}
	for len(p.order) < directory.MaxNodes {
		info := &directory.NodeInfo{Name: fmt.Sprint("new node ", len(zones)), Zone: p.smallestZone()}
		n := &nodeState{
			NodeInfo:  info,
			alive:     true,
			accepting: true,
			capacity:  capacity{reported: true, disk: math.MaxInt64},
		}
		p.setLimit(n, largest.limit)
		p.addNode(n)
		p.wanted = min(p.v.Settings.Replication, len(p.order))
		zones = append(zones, n.Zone)
		if p.suffices(s.Without != "") {
			return zones, largest.Name
		}
	}
	return nil, ""
}

// smallestZone returns the zone that has the least memory for replicas, or "" if zones do not count.
func (p *planner) smallestZone() string {
	if !p.zoned {
		return ""
	}
	memory := map[string]int64{}
	for _, n := range p.order {
		if n.accepting {
			memory[n.Zone] += n.usable
		}
	}
	byZoneMemory := func(a, b *nodeState) int { return cmp.Compare(memory[a.Zone], memory[b.Zone]) }
	return slices.MinFunc(p.order, byZoneMemory).Zone
}

// limitFor returns the lowest limit of record memory that ends the shortage s, and the nodes that need it. It searches
// in steps of 4 %, and returns nothing if not even 4 TiB would help.
func (p *planner) limitFor(s *Shortage) (nodes []string, limit int64) {
	const (
		mib    = 1 << 20
		plenty = 1 << 42
	)
	if !p.limitEnds(s, plenty, nil) {
		return nil, 0
	}
	for least := int64(mib); least < plenty; least += least / 25 {
		withMargin := least + least/25 // one step more, because sizes differ a little after a restart
		limit = (withMargin + mib - 1) / mib * mib
		ends := func(spared []string) bool {
			return p.limitEnds(s, least, spared) && p.limitEnds(s, limit, spared)
		}
		if ends(nil) {
			return p.dropUnneeded(p.nodesToRaise(limit, nil), ends), limit
		}
	}
	return nil, 0
}

// nodesToRaise returns the nodes, except the spared ones, whose memory can be raised to limit. That takes a restart,
// so it leaves out the nodes without which a shard with too few copies would stop.
func (p *planner) nodesToRaise(limit int64, spared []string) (names []string) {
	for _, n := range p.order {
		mustRun := slices.ContainsFunc(p.waiting, func(g *group) bool { return g.isOn(n) && p.copies(g) < p.wanted })
		if n.accepting && n.limit < limit && !mustRun && !slices.Contains(spared, n.Name) {
			names = append(names, n.Name)
		}
	}
	return names
}

// limitEnds reports whether s would end if the nodes, except the spared ones, had their memory raised to limit.
func (p *planner) limitEnds(s *Shortage, limit int64, spared []string) bool {
	names := p.nodesToRaise(limit, spared)
	if len(names) == 0 {
		return false
	}
	c := p.clone()
	for _, name := range names {
		c.setLimit(c.nodes[name], limit)
	}
	return c.suffices(s.Without != "")
}

// dropUnneeded returns raised without the nodes that need no more memory. ends reports whether the shortage ends
// although the spared nodes keep their limits. The largest nodes are spared first.
func (p *planner) dropUnneeded(raised []string, ends func(spared []string) bool) []string {
	largestFirst := func(a, b string) int { return cmp.Compare(p.nodes[b].limit, p.nodes[a].limit) }
	var spared []string
	// A forecast that succeeds is slow in a large cluster, so try to spare many nodes at once.
	for size := (len(raised) + 1) / 2; size > 0; size /= 2 {
		candidates := slices.SortedStableFunc(slices.Values(raised), largestFirst)
		for some := range slices.Chunk(candidates, size) {
			more := slices.Concat(spared, some)
			if ends(more) {
				spared = more
			}
		}
		raised = slices.DeleteFunc(raised, func(name string) bool { return slices.Contains(spared, name) })
	}
	return raised
}

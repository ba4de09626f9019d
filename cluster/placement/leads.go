package placement

import (
	"cmp"
	"slices"
	"strings"

	"cloakroom/cluster/directory"
	"cloakroom/internal/topology"
)

// Transfer asks for the leadership of a group to move to another node.
type Transfer struct {
	Group    directory.GroupID
	From, To string // node names
	Replica  string // Raft server ID of the replica on To
}

// NextLead returns the next leadership transfer. It returns false once all of these hold:
//
//   - No draining node leads a group that another living voter could lead.
//   - No node with a nearly full disk leads a group that is kept on disk, if another node can.
//   - No living node leads two groups more than another node that could lead one of its shards.
//
// leads names the node that leads each group, where known. Groups in skip are left alone.
//
// Leaders are balanced only while no replica is being added or removed, because after each change of
// leader an erasure waits for one lease length.
func NextLead(
	v *directory.View, health Health, leads map[directory.GroupID]string, skip map[directory.GroupID]bool,
) (Transfer, bool) {
	p := leadPlanner{
		v:       v,
		s:       health,
		cluster: Topology(v, health, leads),
		leads:   leads,
		count:   make(map[string]int),
		voters:  make(map[directory.GroupID][]topology.Replica),
	}
	for _, n := range p.cluster.Nodes {
		if n.TakesLeads() {
			p.count[n.Name] = 0
			p.nodes = append(p.nodes, n.Name)
		}
	}
	for g := range v.Groups() {
		leader, known := leads[g]
		if _, counts := p.count[leader]; counts {
			p.count[leader]++
		}
		if known && !skip[g] {
			p.groups = append(p.groups, g)
			p.voters[g] = p.eligible(g, leader)
		}
	}
	if t, found := p.evacuate(); found {
		return t, true
	}
	if len(topology.Assess(p.cluster, "").Moving) > 0 {
		return Transfer{}, false
	}
	return p.balance()
}

// leadPlanner holds the current and the possible leaders of each group.
type leadPlanner struct {
	v       *directory.View
	s       Health
	cluster *topology.Cluster
	leads   map[directory.GroupID]string
	nodes   []string       // the nodes that may lead, sorted by name
	count   map[string]int // number of groups led, for each of nodes
	groups  []directory.GroupID
	voters  map[directory.GroupID][]topology.Replica // the voters that could take over each group
}

// eligible returns the voters that could take over g from leader. It returns voters with nearly full
// disks only if there are no others, and the leader is draining or has a nearly full disk too.
func (p *leadPlanner) eligible(g directory.GroupID, leader string) []topology.Replica {
	var withSpace, nearlyFull []topology.Replica
	for _, r := range p.cluster.Groups[g].Successors() {
		if p.diskFull(g, r.Node.Name) {
			nearlyFull = append(nearlyFull, r)
		} else {
			withSpace = append(withSpace, r)
		}
	}
	n, _ := p.v.Node(leader)
	leaderUnfit := p.diskFull(g, leader) || n.State == directory.Draining
	if len(withSpace) == 0 && leaderUnfit {
		return nearlyFull
	}
	return withSpace
}

// diskFull reports whether g is kept on disk and the node's disk is nearly full.
func (p *leadPlanner) diskFull(g directory.GroupID, node string) bool {
	return p.s.DiskFull[node] && p.v.StoresOnDisk(g)
}

// mustMove reports whether the leadership of g should leave its node.
func (p *leadPlanner) mustMove(g directory.GroupID) bool {
	if len(p.voters[g]) == 0 {
		return false
	}
	n, _ := p.v.Node(p.leads[g])
	if n.State == directory.Draining {
		return true
	}
	successorHasSpace := !p.diskFull(g, p.voters[g][0].Node.Name) // either all eligible voters have space, or none
	return p.diskFull(g, n.Name) && successorHasSpace
}

// evacuate moves a leadership away from a node that is draining or has a nearly full disk, to the
// eligible node that leads the fewest groups. Slow nodes come last.
func (p *leadPlanner) evacuate() (Transfer, bool) {
	for _, g := range p.groups {
		if !p.mustMove(g) {
			continue
		}
		to := slices.MinFunc(p.voters[g], func(x, y topology.Replica) int {
			return cmp.Or(
				x.Node.LeadCost()-y.Node.LeadCost(),
				p.count[x.Node.Name]-p.count[y.Node.Name],
				strings.Compare(x.Node.Name, y.Node.Name),
			)
		})
		return p.transfer(g, to)
	}
	return Transfer{}, false
}

func (p *leadPlanner) transfer(g directory.GroupID, to topology.Replica) (Transfer, bool) {
	return Transfer{Group: g, From: p.leads[g], To: to.Node.Name, Replica: to.ID}, true
}

// hop is one edge of a path along which leaderships can move.
type hop struct {
	g  directory.GroupID
	to topology.Replica
}

// balance searches, breadth first, for a path from a node to one that leads at least two groups fewer.
// Each hop is a group that one node leads and the next could lead. balance returns the last hop. Taking
// the path from its end means that no intermediate node ever leads more groups than before.
func (p *leadPlanner) balance() (Transfer, bool) {
	from := slices.Clone(p.nodes)
	slices.SortStableFunc(from, func(x, y string) int { return p.count[y] - p.count[x] })
	for _, node := range from {
		reached := map[string]bool{node: true}
		queue := []string{node}
		for len(queue) > 0 {
			at := queue[0]
			queue = queue[1:]
			for _, h := range p.hops(at) {
				if reached[h.to.Node.Name] {
					continue
				}
				if p.count[h.to.Node.Name] <= p.count[node]-2 {
					return p.transfer(h.g, h.to)
				}
				reached[h.to.Node.Name] = true
				queue = append(queue, h.to.Node.Name)
			}
		}
	}
	return Transfer{}, false
}

// hops returns a hop for each shard that node leads and each voter that could take it over. The directory does not
// move for balance, because the budgets of all pages depend on it.
func (p *leadPlanner) hops(node string) (all []hop) {
	for _, g := range p.groups {
		if p.leads[g] == node && g != directory.DirectoryGroup {
			for _, to := range p.voters[g] {
				all = append(all, hop{g, to})
			}
		}
	}
	return all
}

package health

import (
	"iter"
	"slices"

	"cloakroom/internal/feature"
	"cloakroom/internal/sysapi"
)

// Cluster is one node's report about its cluster. The caller decodes the status document into it,
// and sets the remaining fields.
type Cluster struct {
	sysapi.Status[struct{}]
	Stage string `json:"stage"` // "": the status came from the API port

	List      []sysapi.Node `json:"-"` // nil if the node could not list the others
	Refusal   string        `json:"-"` // the problem type of the node's /readyz answer, or ""
	LeastRoom int64         `json:"-"` // free bytes below which a disk takes no deposits
	MinNodes  uint          `json:"-"` // with fewer usable nodes, the cluster is not well

	NeedsBackups bool `json:"-"` // without working backups, the cluster is not well
	NeedsIndexes bool `json:"-"` // while a node builds its search index after a start, the cluster is not well
}

// Judge returns the cluster's problems and warnings.
func (c *Cluster) Judge() Report {
	r := newReport(c.Node)
	r.Undo = c.undo()
	if c.Restore != nil && !c.Restore.Accepted {
		r.addRestored(c.Restore.UnknownSince, c.Restore.EarlierRestore)
	}
	c.judgeNodes(&r)
	if !c.Ready && r.Well && !c.refusesForLoss(c.Refusal) {
		r.addRefusal(c.Node, c.Refusal)
	}
	c.judgeSize(&r)
	if c.Unloaded() == 0 { // otherwise the nodes say what the restore waits for
		c.judgeLoader(&r)
		c.judgeLosses(&r)
		c.judgeDuplicates(&r)
		c.judgeGroups(&r)
	}
	c.judgeCapacity(&r)
	c.judgeRefusedWrites(&r)
	c.judgeRefusingShards(&r)
	c.warnOfShortage(&r)
	c.warnOfZones(&r)
	c.addWarnings(&r)
	c.judgeBackups(&r)
	c.judgeDisks(&r)
	c.judgeRebalancing(&r)
	return r
}

// Certain reports whether a single status is enough to call the cluster well. A status from the API port may not be, because the
// node asks no other node for it.
func (c *Cluster) Certain() bool { return len(c.Nodes) == 1 || c.Checkup != nil }

// belowFloor reports whether the cluster has yet to be raised to [feature.Floor]. It may then lack what a finding describes.
func (c *Cluster) belowFloor() bool { return !feature.Level(c.Level).Supported() }

// Down reports whether a node belongs to the cluster and does not answer.
func (c *Cluster) Down(name string) bool {
	i := slices.IndexFunc(c.Nodes, func(n sysapi.NodeStatus) bool { return n.Name == name })
	return i >= 0 && (!c.Nodes[i].Alive || c.Checkup != nil && !c.checkup(name).Answers)
}

func (c *Cluster) checkup(name string) sysapi.NodeCheckup {
	if c.Checkup != nil {
		for _, n := range c.Checkup.Nodes {
			if n.Name == name {
				return n
			}
		}
	}
	return sysapi.NodeCheckup{}
}

func (c *Cluster) listed(name string) sysapi.Node {
	for _, n := range c.List {
		if n.Name == name {
			return n
		}
	}
	return sysapi.Node{}
}

// replication returns the number of replicas per shard, 1 or 3. A status from the API port lacks it, so
// it is then guessed from the voters.
func (c *Cluster) replication() int {
	if c.Checkup != nil {
		return c.Checkup.Replication
	}
	for _, g := range c.groups() {
		if len(voters(g)) > 1 {
			return 3
		}
	}
	isPending := func(n sysapi.NodeStatus) bool { return c.listed(n.Name).State == "pending" }
	if admitted := slices.DeleteFunc(slices.Clone(c.Nodes), isPending); len(admitted) == 1 {
		return 3
	}
	return 1
}

func (c *Cluster) groups() iter.Seq2[int, *sysapi.GroupStatus] {
	return func(yield func(int, *sysapi.GroupStatus) bool) {
		more := yield(directoryGroup, &c.Directory)
		for i := 0; more && i < len(c.Shards); i++ {
			more = yield(c.Shards[i].Shard, &c.Shards[i].GroupStatus)
		}
	}
}

func voters(g *sysapi.GroupStatus) (nodes []string) {
	for _, m := range g.Members {
		if m.State == "voter" {
			nodes = append(nodes, m.Node)
		}
	}
	return nodes
}

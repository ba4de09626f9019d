package health

import (
	"fmt"
	"slices"

	"cloakroom/internal/healthcode"
	"cloakroom/internal/sysapi"
)

// leastMemory is the free record memory below which a full batch of deposits may not fit.
const leastMemory = 1 << 20

// judgeCapacity reports full disks and memory. It follows the nodes' rule: a deposit needs memory on
// every node of its shard, and disk space on a majority of them.
func (c *Cluster) judgeCapacity(r *Report) {
	full, refusing := map[string]bool{}, map[string]bool{}
	for _, n := range c.Nodes {
		full[n.Name] = n.DiskLow && n.DiskFree < c.LeastRoom
	}
	for shard, g := range c.groups() {
		all := voters(g)
		without := slices.DeleteFunc(voters(g), func(node string) bool { return !full[node] })
		withSpace := len(all) - len(without)
		if shard == directoryGroup && withSpace == 0 || shard != directoryGroup && c.Recovery == "continuous" && withSpace <= len(all)/2 {
			for _, node := range without {
				refusing[node] = true
			}
		}
	}
	for _, n := range c.Nodes {
		if refusing[n.Name] {
			r.addFinding(healthcode.DiskFull, n.Name, "writes are refused because the disk of "+n.Name+" is too full", "make room in its node.data")
		} else if n.DiskLow && n.DiskFree < sysapi.FullDisk {
			r.addFinding(healthcode.DiskFull, n.Name, "the disk of "+n.Name+" is full, so its replicas cannot write", "make room in its node.data")
		} else if n.DiskLow {
			r.addFinding(healthcode.DiskLow, n.Name, "the disk of "+n.Name+" is nearly full", "make room in its node.data")
		}
		c.judgeMemory(r, &n)
	}
}

// warningFill is the fill, in percent, from which health warns. The alert CloakroomMemoryLow has the same.
const warningFill = 80

func (c *Cluster) judgeMemory(r *Report, n *sysapi.NodeStatus) {
	moreMemory := "raise its memory.limit and restart it, or erase subjects"
	if s := c.shortage(); n.MemoryReclaimable > 0 {
		moreMemory = sysapi.AwaitCompaction
	} else if s.Bytes > 0 && n.MemoryLow {
		moreMemory = s.Action
	}
	switch needs := c.checkup(n.Name).NeedsLimit; {
	case needs > 0:
		r.addFinding(healthcode.NodeTooSmall, n.Name, "the shards of "+n.Name+" no longer fit into its record memory, so its return would stop deposits",
			fmt.Sprintf("before you start it, raise its memory.limit to %dMiB or more", needs>>20))
	case n.MemoryLow && n.MemoryFree < leastMemory:
		r.addFinding(healthcode.MemoryFull, n.Name, "deposits are refused because the record memory of "+n.Name+" is full", moreMemory)
	case n.MemoryLow:
		r.addFinding(healthcode.MemoryLow, n.Name, "the record memory of "+n.Name+" is nearly full", moreMemory)
	case n.MemoryRoom > 0 && sysapi.Fill(n.MemoryFree, n.MemoryRoom) >= warningFill:
		r.addFinding(healthcode.MemoryFilling, n.Name, fmt.Sprintf("the record memory of %s is %d%% full", n.Name, sysapi.Fill(n.MemoryFree, n.MemoryRoom)),
			moreMemory)
	}
}

// judgeRefusedWrites reports the nodes that recently refused writes for lack of memory,
// unless the report already has a full memory or disk.
func (c *Cluster) judgeRefusedWrites(r *Report) {
	if r.HasProblem(healthcode.MemoryFull) || r.HasProblem(healthcode.DiskFull) {
		return
	}
	for _, n := range c.Nodes {
		for _, w := range n.Warnings {
			if w.Is(healthcode.MemoryFull) {
				r.addFinding(healthcode.MemoryFull, n.Name, w.Text, w.Action)
			}
		}
	}
}

// shortage returns the room that the cluster lacks. It is zero if there is enough, or if the node does not say.
func (c *Cluster) shortage() sysapi.Shortage {
	if c.Checkup == nil || c.Checkup.Shortage == nil {
		return sysapi.Shortage{}
	}
	return *c.Checkup.Shortage
}

// warnOfShortage warns of a lack of room, unless another finding has its remedy already.
func (c *Cluster) warnOfShortage(r *Report) {
	s := c.shortage()
	if s.Bytes > 0 && !slices.ContainsFunc(slices.Concat(r.Problems, r.Warnings), func(f Finding) bool { return f.Action == s.Action }) {
		r.addFinding(healthcode.Capacity, "", s.Text, s.Action)
	}
}

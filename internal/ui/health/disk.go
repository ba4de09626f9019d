package health

import (
	"slices"

	"cloakroom/internal/healthcode"
	"cloakroom/internal/sysapi"
)

// A node whose disk has failed may hold the last copy of data in its memory. In that case, never advise a restart.

// DiskFailed reports whether a node's folder was deleted, or its disk has failed or is frozen.
func (c *Cluster) DiskFailed(name string) bool {
	return slices.ContainsFunc(c.Nodes, func(n sysapi.NodeStatus) bool { return n.Name == name && n.DiskFailed() })
}

func lastCopyAdvice(name string) string {
	return "keep " + name + " running, because its memory may hold the last copy; run `cloakroom backup save FILE` with its own --addr and a file on another disk, and then see docs/operate/recovery.md#a-disk-has-failed"
}

// judgeDisks reports the failed disks, and removes from r the other findings that those failures have caused.
func (c *Cluster) judgeDisks(r *Report) {
	for _, n := range c.Nodes {
		if !n.DiskFailed() {
			continue
		}
		last := c.assess(n.Name).LastCopy
		follows := func(f Finding) bool {
			ofWholeCluster := f.Is(healthcode.NoMajority, healthcode.CutOff, healthcode.MemoryFull, healthcode.NoRedundancy,
				healthcode.WritesRefused)
			return f.Node == n.Name || (last && ofWholeCluster)
		}
		r.Problems, r.Warnings = slices.DeleteFunc(r.Problems, follows), slices.DeleteFunc(r.Warnings, follows)
		if last {
			r.addFinding(healthcode.DiskFailed, n.Name, n.Warnings[0].Text, lastCopyAdvice(n.Name))
		} else {
			r.addFinding(healthcode.DiskFailed, n.Name, n.Warnings[0].Text,
				"the other nodes have all data but its audit log; repair the disk, or replace the node as docs/operate/recovery.md#a-disk-has-failed says")
		}
	}
}

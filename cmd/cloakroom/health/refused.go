package health

import "cloakroom/internal/sysapi"

// judgeRefusedWrites reports the nodes that have just refused writes for lack of memory,
// unless the figures of memory and disks explain that already.
func (c *Cluster) judgeRefusedWrites(r *Report) {
	if r.Has("memory-full") || r.Has("disk-full") {
		return
	}
	for _, n := range c.Nodes {
		for _, w := range n.Warnings {
			if w.Kind == sysapi.WarnMemoryFull {
				r.problem("memory-full", n.Name, w.Text, w.Action)
			}
		}
	}
}

package health

import "cloakroom/internal/sysapi"

// judgeRefusedWrites reports the nodes that recently refused writes for lack of memory,
// unless the report already has a full memory or disk.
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

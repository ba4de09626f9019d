package health

import (
	"slices"

	"cloakroom/internal/healthcode"
	"cloakroom/internal/sysapi"
)

// SlowWithout returns a warning for each slow node that a group needs for its majority once the named node is gone.
func (c *Cluster) SlowWithout(name string) (warnings []string) {
	needed := c.assess(name).NeedsSlow
	for i := range c.Nodes {
		if n := &c.Nodes[i]; slices.Contains(needed, n.Name) {
			warnings = append(warnings, "without "+name+", a majority needs "+n.Name+", and writes wait for it: "+slowCause(n))
		}
	}
	return warnings
}

// slowCause returns what a slow node says about itself, and "" for any other node.
func slowCause(n *sysapi.NodeStatus) string {
	for _, w := range n.Warnings {
		if w.Is(healthcode.DiskSlow, healthcode.NodeStalling) {
			return w.Text
		}
	}
	return ""
}

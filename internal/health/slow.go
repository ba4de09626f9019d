package health

import (
	"slices"

	"cloakroom/internal/sysapi"
)

// SlowWithout returns a warning for each slow node that a group needs for its majority once the named node is gone.
func (c *Cluster) SlowWithout(name string) (warnings []string) {
	slow := c.slowNodes()
	var needed []string
	for _, g := range c.groups() {
		all := voters(g)
		left := slices.DeleteFunc(voters(g), func(node string) bool { return node == name || c.Down(node) })
		quick := slices.DeleteFunc(slices.Clone(left), func(node string) bool { return slow[node] != "" })
		if slices.Contains(all, name) && len(quick) <= len(all)/2 {
			needed = append(needed, left...)
		}
	}
	for _, n := range c.Nodes {
		if cause := slow[n.Name]; cause != "" && slices.Contains(needed, n.Name) {
			warnings = append(warnings, "without "+name+", a majority needs "+n.Name+", and writes wait for it: "+cause)
		}
	}
	return warnings
}

// slowNodes returns what each slow node says about itself.
func (c *Cluster) slowNodes() map[string]string {
	slow := map[string]string{}
	for _, n := range c.Nodes {
		for _, w := range n.Warnings {
			if w.Kind == sysapi.WarnDiskSlow || w.Kind == sysapi.WarnStalling {
				slow[n.Name] = w.Text
			}
		}
	}
	return slow
}

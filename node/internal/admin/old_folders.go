package admin

import (
	"fmt"
	"strings"

	"cloakroom/internal/healthcode"
	"cloakroom/internal/sysapi"
)

// oldFolders returns a warning, with its remedy, if old copies of folders keep this node from serving.
// Otherwise it returns nil.
func (m *Monitor) oldFolders() *sysapi.Warning {
	if m.cfg.Stage.Unsealed() != nil {
		return nil
	}
	old := m.cfg.Cluster.OldFolders()
	if old == nil {
		return nil
	}
	what := "an old copy of node.data"
	if old.Damaged {
		what = "an old, damaged or empty node.data"
	}
	text := fmt.Sprintf("%s does not serve, because there is %s on %s, while %s has newer data", m.cfg.Name, what, strings.Join(old.Nodes, ", "), old.Witness)
	if old.Majority {
		return &sysapi.Warning{Kind: healthcode.OldFolders.String(), Text: text,
			Action: "start the nodes that have current folders, which then replace the old copies; if they run already, restart " + m.cfg.Name}
	}
	gone := ""
	for _, n := range m.cfg.Cluster.Known().Nodes {
		if n.Active() && n.Name != old.Witness {
			gone += " --gone " + n.Name
		}
	}
	return &sysapi.Warning{Kind: healthcode.OldFolders.String(), Text: text, Action: fmt.Sprintf(
		"put the current folders back if you have them; otherwise stop all nodes but %[1]s, keep every folder, and run `cloakroom recover%[2]s` with the shares at %[1]s (docs/operate/recovery.md)", old.Witness, gone)}
}

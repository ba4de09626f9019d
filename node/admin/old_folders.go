package admin

import (
	"fmt"
	"strings"

	"cloakroom/internal/sysapi"
)

// oldFolders says which old copies of folders keep this node from serving, and what helps.
// It returns nil if there are none.
func (d *Desk) oldFolders() *sysapi.Warning {
	if d.cfg.Stage.Unsealed() != nil {
		return nil
	}
	old := d.cluster.OldFolders()
	if old == nil {
		return nil
	}
	what := "an old copy of node.data"
	if old.Damaged {
		what = "an old, damaged or empty node.data"
	}
	w := &sysapi.Warning{Kind: sysapi.WarnOldFolders,
		Text: fmt.Sprintf("%s does not serve, because there is %s on %s, and %s has newer data", d.cfg.Name, what, strings.Join(old.Nodes, " and "), old.Witness)}
	if old.Majority {
		w.Action = "start all other nodes, and the old copies are replaced; if this lasts once they run, restart " + d.cfg.Name
		return w
	}
	command := "cloakroom recover"
	for _, n := range d.cluster.Known().Nodes {
		if n.Seated() && n.Name != old.Witness {
			command += " --gone " + n.Name
		}
	}
	w.Action = fmt.Sprintf("keep the folder of %[1]s. Put the current folders back if you have them; otherwise stop all nodes but %[1]s, and run `%[2]s --share-file SHARE` at %[1]s (docs/recovery.md)", old.Witness, command)
	return w
}

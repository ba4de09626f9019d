package admin

import (
	"fmt"

	"cloakroom/cluster"
	"cloakroom/internal/sysapi"
)

// fileWarnings warns about share files on this machine, and secret files that other users can read.
func (d *Desk) fileWarnings() (list []cluster.Warning) {
	if have, needed := d.cfg.Door.OwnShares(); have > 0 {
		text := d.cfg.Name + " can open itself with its share files, without custodians"
		if have < needed {
			text = fmt.Sprintf("%s has %d of the %d shares of an unseal in files", d.cfg.Name, have, needed)
		}
		list = append(list, cluster.Warning{Kind: sysapi.WarnShareFiles, Text: text, Action: "guard that machine as you would guard the shares"})
	}
	for _, e := range d.cfg.Exposed() {
		list = append(list, cluster.Warning{Kind: sysapi.WarnPermissions, Text: "on " + d.cfg.Name + ", " + e.Text, Action: e.Action})
	}
	return list
}

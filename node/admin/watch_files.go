package admin

import (
	"fmt"

	"cloakroom/cluster"
	"cloakroom/internal/sysapi"
)

// fileWarnings warns about share files on this machine, and secret files that other users can read.
func (m *Monitor) fileWarnings() (list []cluster.Warning) {
	if have, needed := m.cfg.Unsealer.OwnShares(); have > 0 {
		text := m.cfg.Name + " can open itself with its share files, without custodians"
		if have < needed {
			text = fmt.Sprintf("%s has %d of the %d shares of an unseal in files", m.cfg.Name, have, needed)
		}
		list = append(list, cluster.Warning{Kind: sysapi.WarnShareFiles, Text: text, Action: "guard that machine as you would guard the shares"})
	}
	for _, e := range m.cfg.Exposed() {
		list = append(list, cluster.Warning{Kind: sysapi.WarnPermissions, Text: "on " + m.cfg.Name + ", " + e.Text, Action: e.Action})
	}
	return list
}

package admin

import (
	"context"

	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
)

// checkup asks all nodes how they are. `cloakroom health` judges the answers.
func (d *Desk) checkup(ctx context.Context) *sysapi.Checkup {
	answers, view := d.cluster.Checkups(ctx), d.cluster.Directory()
	all := &sysapi.Checkup{Replication: view.Settings.Replication, Nodes: []sysapi.NodeCheckup{}}
	for _, info := range view.Nodes {
		if info.State == directory.Removed {
			continue
		}
		n := sysapi.NodeCheckup{Name: info.Name, Stopped: d.cluster.ExpectedBack(info.Name)}
		if a := answers[info.Name]; a != nil {
			n.Answers, n.Refusal, n.Unheard, n.Behind = true, a.Refusal, a.Unheard, a.Behind
		} else {
			_, n.Missed = d.missed.Load(info.Name)
		}
		all.Nodes = append(all.Nodes, n)
	}
	return all
}

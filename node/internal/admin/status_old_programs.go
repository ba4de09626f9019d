package admin

import (
	"context"
	"time"

	"cloakroom/cluster"
	"cloakroom/internal/sysapi"
)

// markOldPrograms notes in checkup which silent nodes were refused for their level, by any of the nodes in states.
func (m *Monitor) markOldPrograms(ctx context.Context, checkup *sysapi.Checkup, states map[string]cluster.State) {
	for i := range checkup.Nodes {
		n := &checkup.Nodes[i]
		if n.Answers {
			continue
		}
		for _, state := range states {
			old, refused := state.OldPrograms[n.Name]
			if !refused {
				continue
			}
			// Another start may have a newer program.
			startsAgain := n.Refusal == "starting" && !m.runsAs(ctx, n.Name, old.Incarnation)
			if !startsAgain {
				n.OldProgram = old.Version
			}
		}
	}
}

// runsAs reports whether that incarnation of a node answers at the node's address.
func (m *Monitor) runsAs(ctx context.Context, node, incarnation string) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second/2)
	defer cancel()
	info, _ := m.cfg.Cluster.Directory().Node(node)
	who, err := m.cfg.Cluster.Identify(ctx, info.Address)
	return err == nil && who.Incarnation == incarnation
}

package reconcile

import (
	"context"

	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/placement"
	"cloakroom/internal/topology"
)

// placementPass is what only the directory's leader knows about placement, as of its last pass.
type placementPass struct {
	built  map[string]bool           // see [placement.Health]
	avoid  map[placement.Target]bool // see [placement.Health]
	failed bool                      // the directory did not take the step
}

// Rebalancing reports whether a replica is moving, or placement is about to move one. A view cannot tell that between two
// moves, because there is no stored plan. So it asks the directory's leader, and decides itself only if that does not answer.
func (rec *Reconciler) Rebalancing(ctx context.Context) bool {
	leader := rec.net.Router.CurrentLeader(rec.groups.Dir)
	if rec.local.Alone() || leader == "" {
		return false
	}
	asking, cancel := context.WithTimeout(ctx, local.StateTimeout)
	defer cancel()
	rebalancing, err := rec.rebalancing.Ask(asking, leader, struct{}{})
	if err != nil {
		rebalancing, _ = rec.serveRebalancing(ctx, struct{}{})
	}
	return rebalancing
}

// serveRebalancing answers the question named "rebalancing".
func (rec *Reconciler) serveRebalancing(ctx context.Context, _ struct{}) (bool, error) {
	view := rec.local.Directory()
	health := rec.liveness(view, rec.local.Ticks())
	if moving := topology.Assess(placement.Topology(view, health, nil), "").Moving; len(moving) > 0 {
		return true, nil
	}
	var last placementPass
	if pass := rec.lastPass.Load(); pass != nil {
		last = *pass
	}
	health.Built = last.built
	health.Avoid = last.avoid
	health.Usage = rec.net.Monitor.MemoryUsage(ctx, view, health.Alive)
	_, due := placement.Next(view, health, rec.local.Config.Installs)
	return due && !last.failed, nil
}

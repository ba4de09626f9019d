package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/replica"
)

// transferAllTimeout limits transferAllLeads.
const transferAllTimeout = time.Second

// transferAllLeads transfers, in parallel, every leadership that another node can take, so that an
// orderly shutdown causes no election.
func (rec *reconciler) transferAllLeads(shards []*shard) {
	ctx, cancel := context.WithTimeout(context.Background(), transferAllTimeout)
	defer cancel()
	groups := []*group{rec.dir}
	for _, s := range shards {
		groups = append(groups, s.group)
	}
	given := make(map[string]int) // :: node → number of leaderships assigned to it
	var wg sync.WaitGroup
	for _, g := range groups {
		m, _ := g.lead()
		if m == nil {
			continue
		}
		if candidates := rec.transferees(m, given); len(candidates) > 0 {
			given[candidates[0].node]++
			wg.Go(func() { rec.transferToAny(ctx, g, m, candidates) }) //nolint:errcheck // an election will do
		}
	}
	wg.Wait()
}

// errTransferRefused means that a replica cannot take the leadership now. Nothing has changed.
var errTransferRefused = fmt.Errorf("it does not take the lead: %w", cloakroom.ErrConflict)

// transferToAny transfers m's leadership to the first of the candidates that takes it.
func (rec *reconciler) transferToAny(ctx context.Context, g *group, m *member, candidates []transferee) (err error) {
	for _, to := range candidates {
		if err = rec.transferTo(ctx, g, m, to); err == nil || ctx.Err() != nil {
			break
		}
	}
	return err
}

// transferTo transfers m's leadership to one replica. It asks that replica first, because the group
// accepts no entries during a transfer, and a stopping node would have to pass the leadership on.
func (rec *reconciler) transferTo(ctx context.Context, g *group, m *member, to transferee) error {
	own := m.replica.Progress() // read first: the target only has to reach this position
	theirs, err := rec.router.progress(ctx, g, to.node, to.ID)
	if err != nil || !theirs.CaughtUp(own, maxLag) {
		return fmt.Errorf("hand %s over to %s: %w", g.id, to.node, errTransferRefused)
	}
	return m.replica.TransferLead(ctx, to.Identity)
}

// transferee is a voter that may take over the leadership of its group.
type transferee struct {
	replica.Identity
	node string
}

// transferees returns the voters that may take over m's leadership: those that are not leaving, on
// other nodes that were heard recently. Nodes with the lowest count in given come first, and
// draining nodes last.
func (rec *reconciler) transferees(m *member, given map[string]int) (all []transferee) {
	_, members, err := m.replica.Members()
	if err != nil {
		return nil
	}
	view := rec.Directory()
	cost := make(map[string]int)
	for _, other := range members {
		_, r, known := view.Replica(other.ID)
		node, ok := view.Node(r.Node)
		if !other.Voter || other.ID == m.self.ID || !known || !ok || r.State == directory.Leaving || !view.LogSurvives(&r) || !rec.tracker.isAlive(&node) {
			continue
		}
		all = append(all, transferee{other.Identity, r.Node})
		if cost[r.Node] = given[r.Node]; node.State == directory.Draining {
			cost[r.Node] += cloakroom.MaxShards + 1
		}
	}
	slices.SortStableFunc(all, func(x, y transferee) int { return cost[x.node] - cost[y.node] })
	return all
}

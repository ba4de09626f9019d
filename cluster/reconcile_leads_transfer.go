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

// transferAllTimeout bounds the giving away of all leads at Close.
const transferAllTimeout = time.Second

// transferAllLeads gives away every lead that another node can take, all together, so that an
// orderly end costs nobody an election.
func (rec *reconciler) transferAllLeads(shards []*shard) {
	ctx, cancel := context.WithTimeout(context.Background(), transferAllTimeout)
	defer cancel()
	groups := []*group{rec.dir}
	for _, s := range shards {
		groups = append(groups, s.group)
	}
	given := make(map[string]int) // :: node → leads it was given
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

// errTransferRefused says that a replica does not take a lead now. Nothing was done.
var errTransferRefused = fmt.Errorf("it does not take the lead: %w", cloakroom.ErrConflict)

// transferToAny hands m's lead over to the first of its heirs that takes it.
func (rec *reconciler) transferToAny(ctx context.Context, g *group, m *member, candidates []transferee) (err error) {
	for _, to := range candidates {
		if err = rec.transferTo(ctx, g, m, to); err == nil || ctx.Err() != nil {
			break
		}
	}
	return err
}

// transferTo hands m's lead over to one replica, which is asked first: while raft
// tries, the group takes no entries, and a node that is about to end would only
// have to give the lead away again.
func (rec *reconciler) transferTo(ctx context.Context, g *group, m *member, to transferee) error {
	own := m.replica.Progress() // before the other is asked: it may only get further
	theirs, err := rec.router.progress(ctx, g, to.node, to.ID)
	if err != nil || !theirs.CaughtUp(own, maxLag) {
		return fmt.Errorf("hand %s over to %s: %w", g.id, to.node, errTransferRefused)
	}
	return m.replica.TransferLead(ctx, to.Identity)
}

// heir is a voter that may take the lead of its group.
type transferee struct {
	replica.Identity
	node string
}

// heirs returns the voters of the group that may take m's lead, the best first:
// others that do not leave, on nodes that were heard lately; those on a node
// that is draining come last, and those on one that was given few come first.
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
		if !other.Voter || other.ID == m.self.ID || !known || !ok || r.State == directory.Leaving || !view.Lives(&r) || !rec.tracker.isAlive(&node) {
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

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

// handOverTime bounds the giving away of all leads at Close.
const handOverTime = time.Second

// handOver gives away every lead that another node can take, all together, so that an
// orderly end costs nobody an election.
func (kp *keeper) handOver(shards []*shard) {
	ctx, cancel := context.WithTimeout(context.Background(), handOverTime)
	defer cancel()
	groups := []*group{kp.dir}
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
		if heirs := kp.heirs(m, given); len(heirs) > 0 {
			given[heirs[0].node]++
			wg.Go(func() { kp.passOn(ctx, g, m, heirs) }) //nolint:errcheck // an election will do
		}
	}
	wg.Wait()
}

// errUnwilling says that a replica does not take a lead now. Nothing was done.
var errUnwilling = fmt.Errorf("it does not take the lead: %w", cloakroom.ErrConflict)

// passOn hands m's lead over to the first of its heirs that takes it.
func (kp *keeper) passOn(ctx context.Context, g *group, m *member, heirs []heir) (err error) {
	for _, to := range heirs {
		if err = kp.handTo(ctx, g, m, to); err == nil || ctx.Err() != nil {
			break
		}
	}
	return err
}

// handTo hands m's lead over to one replica, which is asked first: while raft
// tries, the group takes no entries, and a node that is about to end would only
// have to give the lead away again.
func (kp *keeper) handTo(ctx context.Context, g *group, m *member, to heir) error {
	own := m.replica.Progress() // before the other is asked: it may only get further
	theirs, err := kp.router.progress(ctx, g, to.node, to.ID)
	if err != nil || !theirs.CaughtUp(own, maxLag) {
		return fmt.Errorf("hand %s over to %s: %w", g.id, to.node, errUnwilling)
	}
	return m.replica.TransferLead(ctx, to.Identity)
}

// heir is a voter that may take the lead of its group.
type heir struct {
	replica.Identity
	node string
}

// heirs returns the voters of the group that may take m's lead, the best first:
// others that do not leave, on nodes that were heard lately; those on a node
// that is draining come last, and those on one that was given few come first.
func (kp *keeper) heirs(m *member, given map[string]int) (all []heir) {
	_, members, err := m.replica.Members()
	if err != nil {
		return nil
	}
	view := kp.Directory()
	cost := make(map[string]int)
	for _, other := range members {
		_, r, known := view.Replica(other.ID)
		node, there := view.Node(r.Node)
		if !other.Voter || other.ID == m.self.ID || !known || !there || r.State == directory.Leaving || !view.Lives(&r) || !kp.pulse.there(&node) {
			continue
		}
		all = append(all, heir{other.Identity, r.Node})
		if cost[r.Node] = given[r.Node]; node.State == directory.Draining {
			cost[r.Node] += cloakroom.MaxShards + 1
		}
	}
	slices.SortStableFunc(all, func(x, y heir) int { return cost[x.node] - cost[y.node] })
	return all
}

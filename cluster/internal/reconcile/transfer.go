package reconcile

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/network"
	"cloakroom/cluster/replica"
)

const (
	// transferAllTimeout limits transferLeads on quick disks.
	transferAllTimeout = time.Second
	// syncsBeforeTransfer is how many fsyncs a transfer may have to wait for, because an entry is in flight.
	syncsBeforeTransfer = 3
)

// TransferAllLeads transfers, in parallel, every leadership that another node can take, so that an
// orderly shutdown causes no election.
func (rec *Reconciler) TransferAllLeads(shards []*groups.Shard) {
	rec.transferLeads(shards, func(string) bool { return true })
}

// transferLeads is TransferAllLeads, but only to the nodes for which fits returns true.
func (rec *Reconciler) transferLeads(shards []*groups.Shard, fits func(node string) bool) {
	fsync := min(rec.groups.SyncTimes().Shortest(), replica.MaxSyncTime)
	timeout := transferAllTimeout + syncsBeforeTransfer*fsync
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	groups := []*groups.Group{rec.groups.Dir}
	for _, s := range shards {
		groups = append(groups, s.Group)
	}
	given := make(map[string]int) // for each node, the number of leaderships assigned to it
	var wg sync.WaitGroup
	for _, g := range groups {
		m, _ := g.Lead()
		if m == nil {
			continue
		}
		candidates := slices.DeleteFunc(rec.transferees(m, given), func(t transferee) bool { return !fits(t.node) })
		if len(candidates) > 0 {
			given[candidates[0].node]++
			wg.Go(func() { rec.transferToAny(ctx, g, m, candidates) }) // if the transfer fails, the group holds an election
		}
	}
	wg.Wait()
}

// errTransferRefused means that a replica cannot take the leadership now. Nothing has changed.
var errTransferRefused = fmt.Errorf("it does not take the lead: %w", cloakroom.ErrConflict)

// transferToAny transfers m's leadership to the first of the candidates that takes it.
func (rec *Reconciler) transferToAny(ctx context.Context, g *groups.Group, m *groups.Member, candidates []transferee) (err error) {
	for _, to := range candidates {
		if err = rec.transferTo(ctx, g, m, to); err == nil || ctx.Err() != nil {
			break
		}
	}
	return err
}

// transferTo transfers m's leadership to one replica. It first checks that the replica has caught up and is not stopping: the
// group accepts no entries during a transfer, and a stopping node would have to pass the leadership on.
func (rec *Reconciler) transferTo(ctx context.Context, g *groups.Group, m *groups.Member, to transferee) error {
	own := m.Replica.Progress() // read first: the target only has to reach this position
	theirs, err := rec.net.Router.Progress(ctx, g, to.node, to.ID)
	if err != nil || !theirs.CaughtUp(own, network.MaxLag) || m.Replica.InBackoff(to.Identity) {
		return fmt.Errorf("hand %s over to %s: %w", g.ID, to.node, errTransferRefused)
	}
	return m.Replica.TransferLead(ctx, to.Identity)
}

// transferee is a voter that may take over the leadership of its group.
type transferee struct {
	replica.Identity
	node string
}

// transferees returns the voters that may take over m's leadership: those that are not leaving, on
// other nodes that were heard recently. They are in the order of [topology.Node.LeadCost], and then of their
// counts in given.
func (rec *Reconciler) transferees(m *groups.Member, given map[string]int) (all []transferee) {
	_, members, err := m.Replica.Members()
	if err != nil {
		return nil
	}
	view := rec.local.Directory()
	cluster := rec.net.Monitor.Topology(view)
	cost := make(map[string]int)
	for _, other := range members {
		_, r, known := view.Replica(other.ID)
		node := cluster.Node(r.Node)
		stays := known && r.State != directory.Leaving && view.LogSurvives(&r)
		if !other.Voter || other.ID == m.Self.ID || !stays || !node.Up() {
			continue
		}
		all = append(all, transferee{other.Identity, r.Node})
		cost[r.Node] = node.LeadCost()*(cloakroom.MaxShards+1) + given[r.Node]
	}
	slices.SortStableFunc(all, func(x, y transferee) int { return cost[x.node] - cost[y.node] })
	return all
}

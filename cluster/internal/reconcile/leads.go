package reconcile

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/placement"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wire"
	"cloakroom/internal/topology"
)

const (
	// maxTransfersPerTick limits the leadership transfers in one tick. Each pauses its shard for
	// a round trip or two.
	maxTransfersPerTick = 8
	// transferTimeout limits one transfer.
	transferTimeout = 2 * time.Second
	// transferBackoffTicks is how long a group is skipped after a failed transfer.
	transferBackoffTicks = 10
	// maxSyncToBalance is the time of an fsync above which a transfer can outlast the read leases. It takes twelve
	// fsyncs in a row until the new leader grants one.
	maxSyncToBalance = 150 * time.Millisecond
)

// BalanceLeadsLoop balances the leaderships once a tick while this node leads the directory. While its
// disk has a fault, the node transfers all its own leaderships. It returns when the cluster closes.
func (rec *Reconciler) BalanceLeadsLoop() {
	backoff := make(map[directory.GroupID]int64) // for each group, the tick until which it is skipped
	for {
		wake := rec.local.NextTick()
		if rec.groups.DiskFault() != nil {
			rec.TransferAllLeads(rec.groups.AllShards())
		} else if m, _ := rec.groups.Dir.Lead(); m != nil {
			rec.moveLeads(rec.local.Ctx, backoff)
		}
		select {
		case <-wake:
		case <-rec.local.Ctx.Done():
			return
		}
	}
}

// moveLeads makes up to maxTransfersPerTick leadership transfers.
func (rec *Reconciler) moveLeads(ctx context.Context, backoff map[directory.GroupID]int64) {
	view, tick := rec.local.Directory(), rec.local.Ticks()
	s, leads := rec.liveness(view, tick), rec.net.Monitor.Leaders(view)
	s.Slow[rec.local.Name] = rec.net.Monitor.Slow()
	skip := make(map[directory.GroupID]bool)
	for g, until := range backoff {
		if until > tick {
			skip[g] = true
		} else {
			delete(backoff, g)
		}
	}
	for range maxTransfersPerTick {
		next, due := rec.Policy.NextLead(view, s, leads, skip)
		if !due || ctx.Err() != nil {
			return
		}
		skip[next.Group] = true // at most one transfer per group and tick
		err := rec.requestTransfer(ctx, next)
		switch {
		case err == nil:
			leads[next.Group] = next.To
			rec.net.Tracker.RecordTransfer(next)
		case errors.Is(err, cloakroom.ErrConflict):
			s.Alive[next.To] = false // the target is stopping, slow or behind, so skip it in this tick
			delete(skip, next.Group) // another node may take the group
		case !errors.Is(err, wire.ErrNotLeader): // ErrNotLeader only means that leads was out of date
			rec.local.Logger.Debug("lead not moved", "group", next.Group.String(), "from", next.From, "to", next.To, "error", err)
			backoff[next.Group] = tick + transferBackoffTicks
		}
	}
}

// requestTransfer asks the leader of a group to transfer its leadership.
func (rec *Reconciler) requestTransfer(ctx context.Context, t placement.Transfer) error {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	g := rec.groups.Group(t.Group)
	if g == nil {
		return cloakroom.ErrStarting
	}
	if t.From == rec.local.Name {
		return rec.TransferToVoter(ctx, g, t.Replica)
	}
	var reply wire.GiveLeadReply
	req := wire.GiveLeadRequest{Group: uint32(t.Group), Generation: g.Generation.Load(), To: t.Replica}
	if err := rec.net.Invoke(ctx, t.From, wire.GiveLead, req.Append(nil), &reply); err != nil {
		return err
	}
	return reply.Code.Err()
}

// ServeGiveLead transfers a leadership at the request of the directory's leader.
func (rec *Reconciler) ServeGiveLead(ctx context.Context, body []byte) ([]byte, error) {
	var req wire.GiveLeadRequest
	if err := req.Decode(body); err != nil {
		return nil, err
	}
	ctx, cancel := local.WithReplyMargin(ctx)
	defer cancel()
	err := fmt.Errorf("no group %d of that generation: %w", req.Group, cloakroom.ErrUnavailable)
	if g := rec.groups.Group(directory.GroupID(req.Group)); g != nil && g.Generation.Load() == req.Generation {
		err = rec.TransferToVoter(ctx, g, req.To)
	}
	return (&wire.GiveLeadReply{Code: wire.CodeOf(err)}).Append(nil), nil
}

// TransferToVoter transfers this node's leadership of g to the voter with replica ID to.
func (rec *Reconciler) TransferToVoter(ctx context.Context, g *groups.Group, to string) error {
	m, _ := g.Lead()
	if m == nil {
		return fmt.Errorf("%s: %w", g.ID, wire.ErrNotLeader)
	}
	_, members, err := m.Replica.Members()
	if err != nil {
		return err
	}
	at := slices.IndexFunc(members, func(o replica.Member) bool { return o.ID == to && o.Voter && o.ID != m.Self.ID })
	if at < 0 {
		return fmt.Errorf("%s: no other voter of that identity: %w", g.ID, cloakroom.ErrConflict)
	}
	node := rec.net.Router.NodeOf(to)
	if rec.wouldYield(ctx, g, node) || rec.tooSlowToBalance(node) {
		return fmt.Errorf("hand %s over to %s: %w", g.ID, node, errTransferRefused)
	}
	return rec.transferTo(ctx, g, m, transferee{members[at].Identity, node})
}

// wouldYield reports whether a node would pass the leadership of g on at once, because another ranks higher. A slow node
// does not yield to a draining one, so it takes over from that if no quicker node can.
func (rec *Reconciler) wouldYield(ctx context.Context, g *groups.Group, node string) bool {
	linked, slower := rec.net.Monitor.CompareAsLeader(ctx, node)
	if !linked {
		return true
	}
	if !slower {
		return false
	}
	cluster := rec.net.Monitor.Topology(rec.local.Directory())
	draining := cluster.Node(rec.local.Name).Drain != topology.DrainNothing
	isQuick := func(r topology.Replica) bool { return !r.Node.Slow }
	return !draining || slices.ContainsFunc(cluster.Groups[g.ID].Successors(), isQuick)
}

// tooSlowToBalance reports whether a transfer to a node would stop reads, although this node could go on leading.
func (rec *Reconciler) tooSlowToBalance(node string) bool {
	self, _ := rec.local.Directory().Node(rec.local.Name)
	mustMove := self.State == directory.Draining || rec.groups.DiskNearlyFull()
	return !mustMove && rec.net.Monitor.SyncTimeOf(node) > maxSyncToBalance
}

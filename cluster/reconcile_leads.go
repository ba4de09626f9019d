package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/placement"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wire"
)

const (
	// maxTransfersPerTick bounds the leads that are moved in one tick: each costs its
	// shard a pause of a round trip or two.
	maxTransfersPerTick = 8
	// transferTimeout bounds one of them.
	transferTimeout = 2 * time.Second
	// shunned is for how many ticks a group is left alone after its lead could
	// not be moved.
	transferBackoffTicks = 10
)

// balanceLeadsLoop moves leads where they should be, once a tick, while this node
// leads the directory, until the cluster closes.
func (rec *reconciler) balanceLeadsLoop() {
	backoff := make(map[directory.GroupID]int64) // :: group → tick until which it is left alone
	for {
		wake := rec.ticks.Wait()
		if m, _ := rec.dir.lead(); m != nil {
			rec.moveLeads(rec.ctx, backoff)
		}
		select {
		case <-wake:
		case <-rec.ctx.Done():
			return
		}
	}
}

// moveLeads moves a few leads.
func (rec *reconciler) moveLeads(ctx context.Context, backoff map[directory.GroupID]int64) {
	view, tick := rec.Directory(), rec.tickCount.Load()
	s, leads := rec.tracker.liveness(view, tick, rec.net.deadAfterTicks), rec.monitor.leaders(view)
	skip := make(map[directory.GroupID]bool)
	for g, until := range backoff {
		if until > tick {
			skip[g] = true
		} else {
			delete(backoff, g)
		}
	}
	for range maxTransfersPerTick {
		next, due := rec.nextLead(view, s, leads, skip)
		if !due || ctx.Err() != nil {
			return
		}
		skip[next.Group] = true // once a tick
		err := rec.requestTransfer(ctx, next)
		switch {
		case err == nil:
			leads[next.Group] = next.To
			rec.tracker.recordTransfer(next)
		case errors.Is(err, cloakroom.ErrConflict):
			s.Alive[next.To] = false // it is about to end, or too far behind: nothing for it in this tick
		case !errors.Is(err, wire.ErrNotLeader): // which says that this was old news
			rec.cfg.Logger.Debug("lead not moved", "group", next.Group.String(), "from", next.From, "to", next.To, "error", err)
			backoff[next.Group] = tick + transferBackoffTicks
		}
	}
}

// requestTransfer has the leader of a group hand its lead over.
func (rec *reconciler) requestTransfer(ctx context.Context, t placement.Transfer) error {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	g := rec.group(t.Group)
	if g == nil {
		return cloakroom.ErrStarting
	}
	if t.From == rec.cfg.Node {
		return rec.transferToVoter(ctx, g, t.Replica)
	}
	var reply wire.GiveLeadReply
	req := wire.GiveLeadRequest{Group: uint32(t.Group), Generation: g.generation.Load(), To: t.Replica}
	if err := rec.net.invoke(ctx, t.From, wire.GiveLead, req.Append(nil), &reply); err != nil {
		return err
	}
	return reply.Code.Err()
}

// serveGiveLead hands a lead over for the leader of the directory.
func (rec *reconciler) serveGiveLead(ctx context.Context, body []byte) ([]byte, error) {
	var req wire.GiveLeadRequest
	if err := req.Decode(body); err != nil {
		return nil, err
	}
	ctx, cancel := withReplyMargin(ctx)
	defer cancel()
	err := fmt.Errorf("no group %d of that generation: %w", req.Group, cloakroom.ErrUnavailable)
	if g := rec.group(groupID(req.Group)); g != nil && g.generation.Load() == req.Generation {
		err = rec.transferToVoter(ctx, g, req.To)
	}
	return (&wire.GiveLeadReply{Code: wire.CodeOf(err)}).Append(nil), nil
}

// transferToVoter hands the lead of a group over to one of its voters.
func (rec *reconciler) transferToVoter(ctx context.Context, g *group, to string) error {
	m, _ := g.lead()
	if m == nil {
		return fmt.Errorf("%s: %w", g.id, wire.ErrNotLeader)
	}
	_, members, err := m.replica.Members()
	if err != nil {
		return err
	}
	at := slices.IndexFunc(members, func(o replica.Member) bool { return o.ID == to && o.Voter && o.ID != m.self.ID })
	if at < 0 {
		return fmt.Errorf("%s: no other voter of that identity: %w", g.id, cloakroom.ErrConflict)
	}
	return rec.transferTo(ctx, g, m, transferee{members[at].Identity, rec.router.nodeOf(to)})
}

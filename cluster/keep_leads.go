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
	// transfersATick bounds the leads that are moved in one tick: each costs its
	// shard a pause of a round trip or two.
	transfersATick = 8
	// transferTime bounds one of them.
	transferTime = 2 * time.Second
	// shunned is for how many ticks a group is left alone after its lead could
	// not be moved.
	shunned = 10
)

// balanceLeads moves leads where they should be, once a tick, while this node
// leads the directory, until the cluster closes.
func (kp *keeper) balanceLeads() {
	shun := make(map[directory.GroupID]int64) // :: group → tick until which it is left alone
	for {
		ring := kp.ticks.Wait()
		if m, _ := kp.dir.lead(); m != nil {
			kp.moveLeads(kp.ctx, shun)
		}
		select {
		case <-ring:
		case <-kp.ctx.Done():
			return
		}
	}
}

// moveLeads moves a few leads.
func (kp *keeper) moveLeads(ctx context.Context, shun map[directory.GroupID]int64) {
	view, tick := kp.Directory(), kp.ticked.Load()
	s, leads := kp.pulse.sight(view, tick, kp.net.patience), kp.monitor.leaders(view)
	alone := make(map[directory.GroupID]bool)
	for g, until := range shun {
		if until > tick {
			alone[g] = true
		} else {
			delete(shun, g)
		}
	}
	for range transfersATick {
		next, due := kp.nextLead(view, s, leads, alone)
		if !due || ctx.Err() != nil {
			return
		}
		alone[next.Group] = true // once a tick
		err := kp.giveLead(ctx, next)
		switch {
		case err == nil:
			leads[next.Group] = next.To
			kp.pulse.moved(next)
		case errors.Is(err, cloakroom.ErrConflict):
			s.Alive[next.To] = false // it is about to end, or too far behind: nothing for it in this tick
		case !errors.Is(err, wire.ErrNotLeader): // which says that this was old news
			kp.cfg.Logger.Debug("lead not moved", "group", next.Group.String(), "from", next.From, "to", next.To, "error", err)
			shun[next.Group] = tick + shunned
		}
	}
}

// giveLead has the leader of a group hand its lead over.
func (kp *keeper) giveLead(ctx context.Context, t placement.Transfer) error {
	ctx, cancel := context.WithTimeout(ctx, transferTime)
	defer cancel()
	g := kp.group(t.Group)
	if g == nil {
		return cloakroom.ErrStarting
	}
	if t.From == kp.cfg.Node {
		return kp.handLead(ctx, g, t.Replica)
	}
	var reply wire.GiveLeadReply
	req := wire.GiveLeadRequest{Group: uint32(t.Group), Generation: g.generation.Load(), To: t.Replica}
	if err := kp.net.ask(ctx, t.From, wire.GiveLead, req.Append(nil), &reply); err != nil {
		return err
	}
	return reply.Code.Err()
}

// serveGiveLead hands a lead over for the leader of the directory.
func (kp *keeper) serveGiveLead(ctx context.Context, body []byte) ([]byte, error) {
	var req wire.GiveLeadRequest
	if err := req.Decode(body); err != nil {
		return nil, err
	}
	ctx, cancel := early(ctx)
	defer cancel()
	err := fmt.Errorf("no group %d of that generation: %w", req.Group, cloakroom.ErrUnavailable)
	if g := kp.group(groupID(req.Group)); g != nil && g.generation.Load() == req.Generation {
		err = kp.handLead(ctx, g, req.To)
	}
	return (&wire.GiveLeadReply{Code: wire.CodeOf(err)}).Append(nil), nil
}

// handLead hands the lead of a group over to one of its voters.
func (kp *keeper) handLead(ctx context.Context, g *group, to string) error {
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
	return kp.handTo(ctx, g, m, heir{members[at].Identity, kp.router.nodeOf(to)})
}

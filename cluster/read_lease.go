package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom/cluster/bell"
	"cloakroom/cluster/confirm"
	"cloakroom/cluster/lease"
	"cloakroom/cluster/wire"
)

// readLeases renews the read leases of the local replicas, and grants leases for the shards that
// this node leads.
type readLeases struct {
	*groups
	net            *network
	router         *router
	quorum         quorum
	startedLocally func(replica string) bool                                  // reports whether this process has started the replica
	onGrant        func(m *member, term uint64, replica, node string) uint64  // recordLease; tests replace it
	onLease        func(m *member, index uint64, start, length time.Duration) // acceptLease; tests replace it

	barrier  barrier
	renewNow bell.Bell     // rings when a local replica may need a lease immediately
	failed   atomic.Uint64 // failed lease requests, counted per replica
	running  sync.WaitGroup
}

func newReadLeases(rt *router, q quorum, ranHere func(string) bool) *readLeases {
	rl := &readLeases{groups: rt.groups, net: rt.net, router: rt, quorum: q, startedLocally: ranHere}
	rl.onGrant, rl.onLease = rl.recordLease, rl.acceptLease
	rl.barrier = barrier{router: rt, leases: rl}
	return rl
}

// renewalsPerLease is how often a replica renews its lease within one lease length.
const renewalsPerLease = 6

// maxLeaseLag is how many entries a replica may be behind and still get a lease. One that is
// receiving a snapshot could not use its lease, and every erasure would wait for that lease to expire.
const maxLeaseLag = 1024

// renewLeasesLoop renews the leases of all local replicas until the cluster closes. A replica
// whose leader has changed asks immediately.
func (rl *readLeases) renewLeasesLoop() {
	defer rl.running.Wait()
	out := make(map[string]*leaseCall)
	for {
		wake := rl.renewNow.Wait()
		every := max(rl.leaseLength()/renewalsPerLease, time.Millisecond)
		for node, a := range rl.dueLeaseCalls(out, every) {
			rl.running.Go(func() { // ends with its timeout or rl.ctx
				rl.requestLeases(node, a)
				a.busy.Store(false)
			})
		}
		if rl.sleep(rl.ctx, wake, every) != nil {
			return
		}
	}
}

// leaseCall is one request for leases to one node, for several local replicas.
type leaseCall struct {
	busy atomic.Bool // in flight: the node gets no second request meanwhile
	// start is the uptime from which the leases count. It is taken before the request is sent,
	// because the leader counts from its arrival. It is also taken before the terms are read: an
	// earlier vote would not rule out a leader that was elected before start.
	start   time.Duration
	request wire.LeaseRequest
	members []*member
}

// dueLeaseCalls returns the requests to send now, by node, and records them in out. It skips a
// replica that asked the same leader within half a renewal interval, so that a leader change in
// one group does not renew the leases of all.
func (rl *readLeases) dueLeaseCalls(out map[string]*leaseCall, every time.Duration) map[string]*leaseCall {
	asks := make(map[string]*leaseCall)
	now := rl.uptime()
	for _, s := range *rl.shards.Load() {
		m := s.member.Load()
		if m == nil || !m.replica.InService() {
			continue
		}
		node := rl.cfg.Node
		if !m.replica.Leads() {
			node = rl.router.knownLeader(s.group)
		}
		if node == "" || m.leaseLeader == node && now-m.leaseAskedAt < every/2 {
			continue
		}
		a := asks[node]
		if a == nil {
			if a = out[node]; a != nil && a.busy.Load() {
				continue
			}
			a = &leaseCall{start: now}
			a.busy.Store(true)
			out[node], asks[node] = a, a
		}
		m.leaseLeader, m.leaseAskedAt = node, now
		a.members = append(a.members, m)
		a.request.Parts = append(a.request.Parts, wire.LeasePart{
			Group: uint32(s.id), Generation: s.generation.Load(), Term: m.replica.Term(), Applied: m.replica.AppliedIndex(), Replica: m.id})
	}
	return asks
}

// requestLeases sends a to one node, which may be this one, and accepts the leases granted.
func (rl *readLeases) requestLeases(node string, a *leaseCall) {
	ctx, cancel := context.WithTimeout(rl.ctx, rl.leaseLength()/3)
	defer cancel()
	var reply wire.LeaseReply
	if node == rl.cfg.Node {
		rl.grant(ctx, node, &a.request, &reply)
	} else if err := rl.net.invoke(ctx, node, wire.Lease, a.request.Append(nil), &reply); err != nil || len(reply.Parts) != len(a.members) {
		rl.failed.Add(uint64(len(a.members)))
		return
	}
	for i, m := range a.members {
		if p := &reply.Parts[i]; p.Code == wire.OK {
			rl.onLease(m, p.Index, a.start, reply.Length)
		} else {
			rl.failed.Add(1)
		}
	}
}

// maxPendingLeases limits how many leases of one replica may wait for their index. More are not
// needed, because the oldest has expired by then.
const maxPendingLeases = renewalsPerLease

// acceptLease lets m answer reads under a lease that it requested at start, once m has applied index.
func (rl *readLeases) acceptLease(m *member, index uint64, start, length time.Duration) {
	until := start + lease.Usable(length)
	if m.replica.AppliedIndex() >= index {
		m.lease.Extend(until)
		return
	}
	if m.pendingLeases.Add(1) > maxPendingLeases {
		m.pendingLeases.Add(-1)
		return
	}
	rl.running.Go(func() { // ends with the lease, with m, or with rl.ctx
		defer m.pendingLeases.Add(-1)
		ctx, cancel := context.WithTimeout(rl.ctx, max(until-rl.uptime(), 0))
		defer cancel()
		if m.replica.AwaitApplied(ctx, index) == nil {
			m.lease.Extend(until)
		}
	})
}

// serveLease grants leases to replicas of another node.
func (rl *readLeases) serveLease(ctx context.Context, node string, body []byte) ([]byte, error) {
	var request wire.LeaseRequest
	var reply wire.LeaseReply
	if err := request.Decode(body); err != nil {
		return nil, err
	}
	rl.grant(ctx, node, &request, &reply)
	return reply.Append(nil), nil
}

// grant grants leases to a node's replicas, for the shards that this node leads. It records each
// lease in the leader's table first, and then grants it only if no newer leader had been elected
// when it was requested.
func (rl *readLeases) grant(ctx context.Context, node string, request *wire.LeaseRequest, reply *wire.LeaseReply) {
	ctx, cancel := context.WithTimeout(ctx, rl.leaseLength()/renewalsPerLease)
	defer cancel()
	g := leaseGrants{leases: rl, node: node}
	reply.Length, reply.Parts = rl.leaseLength(), make([]wire.LeaseAnswer, len(request.Parts))
	for i := range request.Parts {
		g.add(&request.Parts[i], &reply.Parts[i])
	}
	if len(g.wants) > 0 {
		confirmed := make([]bool, len(g.wants))
		rl.quorum.confirm(ctx, g.wants, confirmed)
		for i, p := range g.unconfirmed {
			if !confirmed[i] {
				*p = wire.LeaseAnswer{Code: wire.Unavailable}
			}
		}
	}
}

// leaseGrants is the state of one call of grant.
type leaseGrants struct {
	leases      *readLeases
	node        string
	wants       []confirm.Want // leaderships that need a confirm round
	unconfirmed []*wire.LeaseAnswer
}

// add records one lease and fills in answer. If the requester's vote makes no majority, it also
// adds the group to the confirm round.
func (g *leaseGrants) add(p *wire.LeasePart, answer *wire.LeaseAnswer) {
	s, err := g.leases.shardOf(groupID(p.Group), p.Generation)
	if err != nil {
		*answer = wire.LeaseAnswer{Code: wire.CodeOf(err)}
		return
	}
	m, term := s.lead()
	if m == nil {
		*answer = wire.LeaseAnswer{Code: wire.NotLeader, Hint: s.leaderHint()}
		return
	}
	if index := m.grantIndex(); index > p.Applied && index-p.Applied > maxLeaseLag {
		*answer = wire.LeaseAnswer{Code: wire.Unavailable} // the replica could not use the lease, and erasures would wait for it
		return
	}
	*answer = wire.LeaseAnswer{Code: wire.OK, Index: g.leases.onGrant(m, term, string(p.Replica), g.node)}
	if g.leases.quorum.hasMajority(m, term, vote{p.Replica, p.Term}) {
		return
	}
	g.wants = append(g.wants, confirm.Want{Group: p.Group, Term: term})
	g.unconfirmed = append(g.unconfirmed, answer)
}

// recordLease records a lease in the table of the leader m, and returns the lease's index. Both
// happen in one atomic step, so that no barrier can run in between.
func (rl *readLeases) recordLease(m *member, term uint64, replica, node string) uint64 {
	return m.table.Record(term, replica, node, rl.uptime(), rl.leaseLength(), m.grantIndex)
}

// LeaseStatus describes the lease of a local replica, and the leases that it has granted.
type LeaseStatus struct {
	// Valid is how much longer the replica may answer reads by itself, or 0. A node without a
	// network needs no lease, and reports a full one.
	Valid time.Duration
	// Granted is how many replicas, including this one, hold a lease that it granted.
	Granted int
}

// leaseStatus returns the LeaseStatus of the local replica of s.
func (rl *readLeases) leaseStatus(s *shard) (l LeaseStatus) {
	m := s.member.Load()
	switch {
	case m == nil || !m.replica.InService():
	case rl.alone():
		l.Valid = lease.Usable(rl.leaseLength())
	default:
		now := rl.uptime()
		l.Valid, l.Granted = max(m.lease.Until()-now, 0), m.table.Len(now)
	}
	return l
}

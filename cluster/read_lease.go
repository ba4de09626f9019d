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

// readLeases gets read leases for the replicas here, and grants those of the shards led here.
type readLeases struct {
	*groups
	net            *network
	router         *router
	quorum         quorum
	startedLocally func(replica string) bool                                  // it was started in this process
	onGrant        func(m *member, term uint64, replica, node string) uint64  // recordLease
	onLease        func(m *member, index uint64, start, length time.Duration) // hold

	barrier  barrier
	renewNow bell.Bell     // rings when a replica here may need a lease immediately
	failed   atomic.Uint64 // requests of one replica that got none
	running  sync.WaitGroup
}

func newReadLeases(rt *router, q quorum, ranHere func(string) bool) *readLeases {
	rl := &readLeases{groups: rt.groups, net: rt.net, router: rt, quorum: q, startedLocally: ranHere}
	rl.onGrant, rl.onLease = rl.recordLease, rl.acceptLease
	rl.barrier = barrier{router: rt, leases: rl}
	return rl
}

// renewalsPerLease is how many times in the length of a lease it is asked for.
const renewalsPerLease = 6

// maxLeaseLag is how many entries a replica may be behind when it is granted a
// lease. One that takes a snapshot is behind by all of them: it would not come
// to use its lease, and every erasure meanwhile would wait for the end of it.
const maxLeaseLag = 1024

// renewLeasesLoop asks for leases for all replicas of this node, a few times in the length of
// a lease, until the cluster closes. When a replica has a new leader it asks for that one
// immediately.
func (rl *readLeases) renewLeasesLoop() {
	defer rl.running.Wait()
	out := make(map[string]*leaseCall)
	for {
		wake := rl.renewNow.Wait()
		every := max(rl.leaseLength()/renewalsPerLease, time.Millisecond)
		for node, a := range rl.dueLeaseCalls(out, every) {
			rl.running.Go(func() { // ends with its own time, or rl.ctx
				rl.requestLeases(node, a)
				a.busy.Store(false)
			})
		}
		if rl.sleep(rl.ctx, wake, every) != nil {
			return
		}
	}
}

// leaseCall is what one node is asked for, and by whom.
type leaseCall struct {
	busy atomic.Bool // on its way: the node is not asked again meanwhile
	// The leases count from here. It is before the question leaves, since the
	// granter counts from its arrival, and before the terms in it are looked at:
	// a vote from before start would not rule out a leader elected before it.
	start   time.Duration
	request wire.LeaseRequest
	members []*member
}

// dueLeaseCalls returns whom to ask for what. A replica that asked its leader
// within the last half of a step waits for its turn: news of one group is no
// reason to ask for all.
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

// requestLeases asks one node, which may be this one, and has the replicas hold
// what it grants.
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

// maxPendingLeases bounds the grants of one replica that wait for their index. More
// are not needed: the first of them is over by then.
const maxPendingLeases = renewalsPerLease

// hold lets m answer reads under a lease that it asked for at start, once it has
// applied index.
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

// grant grants leases of the groups led here to replicas of a node. Each is
// entered in the leader's table before anything is said of it, and said only
// if no newer leader had been elected when it was asked for.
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

// granting is one call of grant.
type leaseGrants struct {
	leases      *readLeases
	node        string
	wants       []confirm.Want // rounds that are still needed
	unconfirmed []*wire.LeaseAnswer
}

// enter enters one lease and notes what is missing to grant it.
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
		*answer = wire.LeaseAnswer{Code: wire.Unavailable} // it could not use it, and an erasure would wait for it
		return
	}
	*answer = wire.LeaseAnswer{Code: wire.OK, Index: g.leases.onGrant(m, term, string(p.Replica), g.node)}
	if g.leases.quorum.hasMajority(m, term, vote{p.Replica, p.Term}) {
		return
	}
	g.wants = append(g.wants, confirm.Want{Group: p.Group, Term: term})
	g.unconfirmed = append(g.unconfirmed, answer)
}

// recordLease enters a lease in the table of the leader m. It takes the lease's index in the
// same step, so that no barrier can come in between.
func (rl *readLeases) recordLease(m *member, term uint64, replica, node string) uint64 {
	return m.table.Enter(term, replica, node, rl.uptime(), rl.leaseLength(), m.grantIndex)
}

// LeaseStatus is the read lease of one replica, and what it granted.
type LeaseStatus struct {
	// Valid is how long the replica here may still answer reads by itself; 0:
	// it may not. A node that is alone needs no lease and has all of one.
	Valid time.Duration
	// Granted is how many replicas hold a lease that the replica here granted,
	// its own included.
	Granted int
}

// leaseStatus returns the leases of a shard as far as they are of this node.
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

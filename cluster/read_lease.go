package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/confirm"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/lease"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/network"
	"cloakroom/cluster/internal/notify"
	"cloakroom/cluster/wire"
)

// readLeases renews the read leases of the local replicas, and grants leases for the shards that
// this node leads.
type readLeases struct {
	local          *local.Node
	groups         *groups.Table
	net            *network.Network
	router         *network.Router
	quorum         quorum
	startedLocally func(replica string) bool // reports whether this process has started the replica

	onGrant func(m *groups.Member, term uint64, replica, node string) uint64  // recordLease; tests replace it
	onLease func(m *groups.Member, index uint64, start, length time.Duration) // acceptLease; tests replace it

	barrier     barrier
	slowReaders slowReaders
	renewNow    notify.Notifier // notified when a local replica may need a lease immediately
	failed      atomic.Uint64   // failed lease requests, counted per replica
	running     sync.WaitGroup
}

func newReadLeases(c *Cluster) *readLeases {
	rl := &readLeases{
		local:          c.local,
		groups:         c.groups,
		net:            c.net,
		router:         c.net.Router,
		quorum:         c.net.Monitor,
		startedLocally: c.replicas.IsUsed,
	}
	rl.onGrant = rl.recordLease
	rl.onLease = rl.acceptLease
	rl.barrier = barrier{local: c.local, net: c.net, router: c.net.Router, leases: rl}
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
	latest := make(map[string]*leaseCall)
	for {
		wake := rl.renewNow.Wait()
		every := max(rl.local.LeaseLength()/renewalsPerLease, time.Millisecond)
		for node, call := range rl.dueLeaseCalls(latest, every) {
			rl.running.Go(func() { // ends with its timeout or rl.local.Ctx
				rl.requestLeases(node, call)
				call.busy.Store(false)
			})
		}
		if rl.local.Sleep(rl.local.Ctx, wake, every) != nil {
			return
		}
	}
}

// leaseCall is one request for leases to one node, for several local replicas.
type leaseCall struct {
	busy atomic.Bool // a request is in flight, so the node gets no second one
	// start is the uptime from which the leases count. It is taken before the request is sent, so that a lease ends
	// here before it does at the leader, which counts from the request's arrival. It is also taken before the
	// replicas' terms are read into the request: a term that was read earlier would not rule out a leader that was
	// elected before start.
	start   time.Duration
	request wire.LeaseRequest
	members []*groups.Member
}

// dueLeaseCalls returns the requests to send now, by node, and records them in latest. It skips a
// replica that asked the same leader within half a renewal interval, so that a leader change in
// one group does not renew the leases of all.
func (rl *readLeases) dueLeaseCalls(latest map[string]*leaseCall, every time.Duration) map[string]*leaseCall {
	due := make(map[string]*leaseCall)
	now := rl.local.Uptime()
	for _, s := range *rl.groups.Shards.Load() {
		m := s.Member()
		if m == nil || !m.Replica.InService() {
			continue
		}
		if m.Replica.AppliedIndex() == 0 && rl.groups.IsReadReplica(s.Group, m) {
			continue // it is still waiting for its state, and erasures would wait for its lease
		}
		if at := m.BehindAt.Load(); at != nil && *at == m.Replica.AppliedIndex() {
			continue // it has applied nothing since it missed a grant, and erasures would wait for the next one too
		}
		node := rl.local.Name
		if !m.Replica.Leads() {
			node = rl.router.KnownLeader(s.Group)
		}
		askedRecently := m.LeaseLeader == node && now-m.LeaseAskedAt < every/2
		if node == "" || askedRecently {
			continue
		}
		call := due[node]
		if call == nil {
			if previous := latest[node]; previous != nil && previous.busy.Load() {
				continue
			}
			call = &leaseCall{start: now}
			call.busy.Store(true)
			latest[node] = call
			due[node] = call
		}
		m.LeaseLeader = node
		m.LeaseAskedAt = now
		call.members = append(call.members, m)
		call.request.Parts = append(call.request.Parts, wire.LeasePart{
			Group:      uint32(s.ID),
			Generation: s.Generation.Load(),
			Term:       m.Replica.Term(),
			Applied:    m.Replica.AppliedIndex(),
			Replica:    m.WireID,
		})
	}
	return due
}

// requestLeases sends call's request to one node, which may be this one, and accepts the leases granted.
func (rl *readLeases) requestLeases(node string, call *leaseCall) {
	ctx, cancel := context.WithTimeout(rl.local.Ctx, rl.local.LeaseLength()/3)
	defer cancel()
	var reply wire.LeaseReply
	if node == rl.local.Name {
		rl.grant(ctx, node, &call.request, &reply)
	} else {
		err := rl.net.Invoke(ctx, node, wire.Lease, call.request.Append(nil), &reply)
		if err != nil || len(reply.Parts) != len(call.members) {
			rl.failed.Add(uint64(len(call.members)))
			return
		}
	}
	for i, m := range call.members {
		if p := &reply.Parts[i]; p.Code == wire.OK {
			rl.onLease(m, p.Index, call.start, reply.Length)
		} else {
			rl.failed.Add(1)
		}
	}
}

// maxPendingLeases limits how many leases of one replica may wait until it has applied their index. More are not
// needed, because the oldest has expired by then.
const maxPendingLeases = renewalsPerLease

// acceptLease lets m answer reads under a lease that it requested at start, once m has applied index.
func (rl *readLeases) acceptLease(m *groups.Member, index uint64, start, length time.Duration) {
	until := start + lease.Usable(length)
	if m.Replica.AppliedIndex() >= index {
		m.Lease.Extend(until)
		return
	}
	if m.PendingLeases.Add(1) > maxPendingLeases {
		m.PendingLeases.Add(-1)
		return
	}
	rl.running.Go(func() { // ends with the lease, with m, or with rl.local.Ctx
		defer m.PendingLeases.Add(-1)
		ctx, cancel := context.WithTimeout(rl.local.Ctx, max(until-rl.local.Uptime(), 0))
		defer cancel()
		if m.Replica.AwaitApplied(ctx, index) == nil {
			m.Lease.Extend(until)
		} else if applied := m.Replica.AppliedIndex(); applied < index {
			m.BehindAt.Store(&applied)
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
	ctx, cancel := context.WithTimeout(ctx, rl.local.LeaseLength()/renewalsPerLease)
	defer cancel()
	g := leaseGrants{leases: rl, node: node}
	reply.Length = rl.local.LeaseLength()
	reply.Parts = make([]wire.LeaseAnswer, len(request.Parts))
	for i := range request.Parts {
		g.add(&request.Parts[i], &reply.Parts[i])
	}
	if len(g.wants) > 0 {
		confirmed := make([]bool, len(g.wants))
		rl.quorum.Confirm(ctx, g.wants, confirmed)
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

// add records one lease and fills in answer. The lease is safe only if no newer leader exists. Unless the term in the
// request proves that ([network.Vote]), add lists the group for [readLeases.grant], which asks its voters.
func (g *leaseGrants) add(p *wire.LeasePart, answer *wire.LeaseAnswer) {
	s, err := g.leases.groups.ShardOf(directory.GroupID(p.Group), p.Generation)
	if err != nil {
		*answer = wire.LeaseAnswer{Code: wire.CodeOf(err)}
		return
	}
	m, term := s.Lead()
	if m == nil {
		*answer = wire.LeaseAnswer{Code: wire.NotLeader, Hint: s.LeaderHint()}
		return
	}
	if index := m.GrantIndex(); index > p.Applied && index-p.Applied > maxLeaseLag {
		// The replica could not use the lease, and erasures would wait for it.
		*answer = wire.LeaseAnswer{Code: wire.Unavailable}
		return
	}
	if g.leases.refusesReadReplica(s.ID, string(p.Replica)) {
		*answer = wire.LeaseAnswer{Code: wire.Unavailable}
		return
	}
	*answer = wire.LeaseAnswer{Code: wire.OK, Index: g.leases.onGrant(m, term, string(p.Replica), g.node)}
	if g.leases.quorum.HasMajority(m, term, network.Vote{Replica: p.Replica, Term: p.Term}) {
		return
	}
	g.wants = append(g.wants, confirm.Want{Group: p.Group, Term: term})
	g.unconfirmed = append(g.unconfirmed, answer)
}

// recordLease records that the leader m grants a read lease to a replica. It returns the log index that
// the replica must apply before it uses the lease. The table reads that index and stores the lease under one
// lock. So the barrier of an erasure either sees the lease and waits for it, or the index covers the erasure.
func (rl *readLeases) recordLease(m *groups.Member, term uint64, replica, node string) uint64 {
	return m.Granted.Record(term, replica, node, rl.local.Uptime(), rl.local.LeaseLength(), m.GrantIndex)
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
func (rl *readLeases) leaseStatus(s *groups.Shard) LeaseStatus {
	m := s.Member()
	if m == nil || !m.Replica.InService() {
		return LeaseStatus{}
	}
	if rl.local.Alone() {
		return LeaseStatus{Valid: lease.Usable(rl.local.LeaseLength())}
	}
	now := rl.local.Uptime()
	return LeaseStatus{Valid: max(m.Lease.Until()-now, 0), Granted: m.Granted.Len(now)}
}

// quorum proves that no newer leader of a group has been elected: from the term that the requester sent, or else by
// asking the voters in a confirm round. network.Monitor implements it.
type quorum interface {
	HasMajority(m *groups.Member, term uint64, v network.Vote) bool
	Confirm(ctx context.Context, wants []confirm.Want, confirmed []bool)
}

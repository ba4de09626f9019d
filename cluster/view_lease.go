package cluster

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"cloakroom/cluster/bell"
	"cloakroom/cluster/confirm"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/lease"
	"cloakroom/cluster/wire"
)

// viewLeases renews the lease of this node's view, and grants view leases while this node leads the
// directory.
type viewLeases struct {
	*groups
	net    *network
	router *router
	quorum quorum

	barrier  barrier
	renewNow bell.Bell     // rings when a request finds the view's lease expired
	failed   atomic.Uint64 // failed lease requests
}

func newViewLeases(rt *router, q quorum) *viewLeases {
	vl := &viewLeases{groups: rt.groups, net: rt.net, router: rt, quorum: q}
	vl.barrier = barrier{router: rt, leases: vl}
	return vl
}

const (
	// renewalsPerViewLease is how often a view lease is renewed within its length.
	renewalsPerViewLease = 6
	// retriesPerViewLease is the rate that applies instead after a failed request.
	retriesPerViewLease = 60
)

// Stale reports whether the lease of s has expired, so that s must not authorize a request.
// checkedAt is a reading of [Config.Uptime] from after the request arrived, as [Cluster.ReadParts]
// returns it. If it is 0, Stale reads the clock itself.
func (vl *viewLeases) Stale(s *LeasedView, checkedAt time.Duration) bool {
	until := s.Until()
	if until == forever {
		return false
	}
	if checkedAt == 0 {
		checkedAt = vl.uptime()
	}
	if checkedAt < until {
		return false
	}
	vl.renewNow.Ring()
	return true
}

// renewViewLoop renews this node's view lease until the cluster closes. If Stale finds the lease
// expired although the last renewal succeeded, the machine has slept, and the loop renews immediately.
func (vl *viewLeases) renewViewLoop() {
	for {
		wake, pause := vl.renewNow.Wait(), vl.viewLength()/renewalsPerViewLease
		if !vl.requestViewLease() {
			vl.failed.Add(1)
			wake, pause = nil, vl.viewLength()/retriesPerViewLease
		}
		if vl.sleep(vl.ctx, wake, pause) != nil {
			return
		}
	}
}

// requestViewLease requests one view lease, and waits until the view has reached the lease's epoch.
// It reports whether it succeeded.
func (vl *viewLeases) requestViewLease() bool {
	ctx, cancel := context.WithTimeout(vl.ctx, max(min(vl.viewLength()/renewalsPerViewLease, attemptTimeout), time.Millisecond))
	defer cancel()
	e := &viewLeaseRequest{leases: vl}
	if err := vl.router.sendToLeader(ctx, vl.dir, e); err != nil {
		return false
	}
	if vl.views.await(ctx, func(v *directory.View) bool { return v.Epoch >= e.reply.Epoch }) != nil {
		return false
	}
	vl.views.extend(e.reply.Epoch, e.start+lease.Usable(e.reply.Length))
	return true
}

// viewLeaseRequest is the leaderRequest of requestViewLease.
type viewLeaseRequest struct {
	leases *viewLeases
	// start is the uptime from which the lease counts. It is taken before the term is read and the
	// request is sent; see leaseCall.
	start   time.Duration
	request wire.ViewLeaseRequest
	reply   wire.ViewLeaseReply
}

// begin records the start time, and only then this node's vote.
func (e *viewLeaseRequest) begin() {
	e.start = e.leases.uptime()
	e.request = wire.ViewLeaseRequest{}
	if m := e.leases.dir.member.Load(); m != nil && m.inService() {
		e.request = wire.ViewLeaseRequest{Term: m.replica.Term(), Replica: m.id}
	}
}

func (e *viewLeaseRequest) runLocal(ctx context.Context) error {
	e.begin()
	e.reply = e.leases.grantView(ctx, e.leases.cfg.Node, e.leases.life, &e.request)
	return e.replyErr()
}

func (e *viewLeaseRequest) runRemote(ctx context.Context, node string) (string, error) {
	e.begin()
	if err := e.leases.net.invoke(ctx, node, wire.ViewLease, e.request.Append(nil), &e.reply); err != nil {
		return "", fmt.Errorf("%w: %v", errNotLeader, err)
	}
	return e.leases.router.nodeOf(e.reply.Hint), e.replyErr()
}

// replyErr returns errNotLeader for every refusal, because asking again is harmless.
func (e *viewLeaseRequest) replyErr() error {
	if e.reply.Code != wire.OK {
		return fmt.Errorf("%w: %v", errNotLeader, e.reply.Code.Err())
	}
	return nil
}

// serveViewLease grants a lease to another node.
func (vl *viewLeases) serveViewLease(ctx context.Context, node, life string, body []byte) ([]byte, error) {
	var request wire.ViewLeaseRequest
	if err := request.Decode(body); err != nil {
		return nil, err
	}
	ctx, cancel := withReplyMargin(ctx)
	defer cancel()
	reply := vl.grantView(ctx, node, life, &request)
	return reply.Append(nil), nil
}

// grantView grants a view lease to a registered incarnation, if this node leads the directory. It
// records the lease and its epoch in the table first, and then grants it only if no newer leader had
// been elected when it was requested.
func (vl *viewLeases) grantView(ctx context.Context, node, life string, request *wire.ViewLeaseRequest) wire.ViewLeaseReply {
	m, term := vl.dir.lead()
	if m == nil {
		return wire.ViewLeaseReply{Code: wire.NotLeader, Hint: vl.dir.leaderHint()}
	}
	if p := m.replica.Progress(); p.Applied < p.Commit { // others may have seen an incarnation end; see inheritedLeases
		return wire.ViewLeaseReply{Code: wire.Unavailable}
	}
	if info, ok := m.dirState.Load().Node(node); !ok || info.Incarnation != life || !info.Joined() {
		return wire.ViewLeaseReply{Code: wire.Unavailable}
	}
	reply := wire.ViewLeaseReply{Code: wire.OK, Length: vl.viewLength()}
	reply.Epoch = m.table.Record(term, life, node, vl.uptime(), reply.Length, func() uint64 { return m.dirState.Load().Epoch })
	if vl.quorum.hasMajority(m, term, vote{request.Replica, request.Term}) {
		return reply
	}
	confirmed := make([]bool, 1)
	vl.quorum.confirm(ctx, []confirm.Want{{Group: uint32(directory.DirectoryGroup), Term: term}}, confirmed)
	if !confirmed[0] {
		return wire.ViewLeaseReply{Code: wire.Unavailable}
	}
	return reply
}

// viewStatus returns the state of this node's view lease, and the number of view leases that it
// has granted.
func (vl *viewLeases) viewStatus() (l LeaseStatus) {
	if vl.alone() {
		return LeaseStatus{Valid: lease.Usable(vl.viewLength())}
	}
	now := vl.uptime()
	l.Valid = max(vl.LeasedView().Until()-now, 0)
	if m, _ := vl.dir.lead(); m != nil {
		l.Granted = m.table.Len(now)
	}
	return l
}

// awaitViewLease waits until this node's view has a lease.
func (vl *viewLeases) awaitViewLease(ctx context.Context) error {
	for !vl.alone() && vl.LeasedView().Until() <= vl.uptime() {
		if err := vl.sleep(ctx, nil, viewLeasePollInterval); err != nil {
			return fmt.Errorf("wait for a lease of the directory: %w", err)
		}
	}
	return nil
}

// viewLeasePollInterval is how often a starting node checks whether its view has a lease.
const viewLeasePollInterval = 10 * time.Millisecond

package cluster

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/confirm"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/lease"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/network"
	"cloakroom/cluster/internal/notify"
	"cloakroom/cluster/wire"
	"cloakroom/internal/wait"
)

// viewLeases renews the lease of this node's view, and grants view leases while this node leads the
// directory.
type viewLeases struct {
	local  *local.Node
	groups *groups.Table
	net    *network.Network
	router *network.Router
	quorum quorum

	barrier  barrier
	renewNow notify.Notifier // notified when a request finds the view's lease expired
	failed   atomic.Uint64   // failed lease requests

	// behindAt is the epoch that the view had when it last failed to reach the epoch of a grant, or nil.
	behindAt atomic.Pointer[uint64]
}

func newViewLeases(c *Cluster) *viewLeases {
	vl := &viewLeases{local: c.local, groups: c.groups, net: c.net, router: c.net.Router, quorum: c.net.Monitor}
	vl.barrier = barrier{local: c.local, net: c.net, router: c.net.Router, leases: vl}
	return vl
}

const (
	// renewalsPerViewLease is how often a view lease is renewed within its length.
	renewalsPerViewLease = 6
	// retriesPerViewLease replaces renewalsPerViewLease after a failed request, so that the retry comes sooner.
	retriesPerViewLease = 60
)

// Stale reports whether the lease of s has expired, so that s must not authorize a request.
// checkedAt is a reading of [Config.Uptime] from after the request arrived, as [Cluster.ReadParts]
// returns it. If it is 0, Stale reads the clock itself.
func (c *Cluster) Stale(s *LeasedView, checkedAt time.Duration) bool {
	until := s.Until()
	if until == local.Forever {
		return false
	}
	if checkedAt == 0 {
		checkedAt = c.local.Uptime()
	}
	if checkedAt < until {
		return false
	}
	c.viewLeases.renewNow.Notify()
	return true
}

// CatchUp waits until this node's view has every change that the directory had committed before the call, and reports
// whether it has. A lease alone does not show that, because a view with a lease may be a whole lease behind.
// CatchUp gives up after local.AttemptTimeout, and at once if the view is stale.
func (c *Cluster) CatchUp() bool {
	if c.local.Alone() {
		return true
	}
	return !c.Stale(c.LeasedView(), 0) && c.viewLeases.requestViewLease()
}

// freshViewTimeout is how long [Cluster.FreshView] waits. It is enough for an election.
const freshViewTimeout = 5 * time.Second

// FreshView returns a view with every change that the directory had committed before the call, or
// [cloakroom.ErrUnavailable].
func (c *Cluster) FreshView(ctx context.Context) (*directory.View, error) {
	if !wait.Until(ctx, freshViewTimeout, c.CatchUp) {
		return nil, cloakroom.Because(cloakroom.ErrUnavailable,
			"this node cannot reach a majority, so what it knows may be out of date: ask another node")
	}
	return c.Directory(), nil
}

// renewViewLoop renews this node's view lease until the cluster closes. If Stale finds the lease expired although the last
// renewal succeeded, the computer was suspended, and the loop renews immediately.
func (vl *viewLeases) renewViewLoop() {
	for {
		wake, pause := vl.renewNow.Wait(), vl.local.ViewLength()/renewalsPerViewLease
		if !vl.requestViewLease() {
			vl.failed.Add(1)
			wake, pause = nil, vl.local.ViewLength()/retriesPerViewLease
		}
		if vl.local.Sleep(vl.local.Ctx, wake, pause) != nil {
			return
		}
	}
}

// requestViewLease requests one view lease, and waits until the view has reached the lease's epoch.
// It reports whether it succeeded.
//
// A view that has missed a grant must move before the node asks again. Barriers wait for every grant, so a node whose
// disk is frozen would otherwise delay each of them by a whole lease that it cannot use.
func (vl *viewLeases) requestViewLease() bool {
	ctx, cancel := context.WithTimeout(vl.local.Ctx, max(min(vl.local.ViewLength()/renewalsPerViewLease, local.AttemptTimeout), time.Millisecond))
	defer cancel()
	behindAt := vl.behindAt.Load()
	hasMoved := func(v *directory.View) bool { return behindAt == nil || v.Epoch != *behindAt }
	if vl.local.Views.Await(ctx, hasMoved) != nil {
		return false
	}
	e := &viewLeaseRequest{leases: vl}
	if err := vl.router.SendToLeader(ctx, vl.groups.Dir, e); err != nil {
		return false
	}
	if vl.local.Views.Await(ctx, func(v *directory.View) bool { return v.Epoch >= e.reply.Epoch }) != nil {
		if epoch := vl.local.Directory().Epoch; epoch < e.reply.Epoch {
			vl.behindAt.Store(&epoch)
		}
		return false
	}
	vl.local.Views.Extend(e.reply.Epoch, e.start+lease.Usable(e.reply.Length))
	return true
}

// viewLeaseRequest asks the directory's leader, on this node or another, for a view lease. It is a network.LeaderRequest.
type viewLeaseRequest struct {
	leases *viewLeases
	// start is the uptime from which the lease counts. It is taken before the term is read and the
	// request is sent; see leaseCall.
	start   time.Duration
	request wire.ViewLeaseRequest
	reply   wire.ViewLeaseReply
}

// begin records the start time, and only then reads the term of this node's directory replica, which the leader counts as a vote.
func (e *viewLeaseRequest) begin() {
	e.start = e.leases.local.Uptime()
	e.request = wire.ViewLeaseRequest{}
	if m := e.leases.groups.Dir.Member(); m != nil && m.InService() {
		e.request = wire.ViewLeaseRequest{Term: m.Replica.Term(), Replica: m.WireID}
	}
}

func (e *viewLeaseRequest) RunLocal(ctx context.Context) error {
	e.begin()
	e.reply = e.leases.grantView(ctx, e.leases.local.Name, e.leases.local.Incarnation, &e.request)
	return e.replyErr()
}

func (e *viewLeaseRequest) RunRemote(ctx context.Context, node string) (string, error) {
	e.begin()
	if err := e.leases.net.Invoke(ctx, node, wire.ViewLease, e.request.Append(nil), &e.reply); err != nil {
		return "", fmt.Errorf("%w: %v", local.ErrNotLeader, err)
	}
	return e.leases.router.NodeOf(e.reply.Hint), e.replyErr()
}

// replyErr returns local.ErrNotLeader for every refusal, because asking again is harmless.
func (e *viewLeaseRequest) replyErr() error {
	if e.reply.Code != wire.OK {
		return fmt.Errorf("%w: %v", local.ErrNotLeader, e.reply.Code.Err())
	}
	return nil
}

// serveViewLease grants a lease to another node.
func (vl *viewLeases) serveViewLease(ctx context.Context, node, incarnation string, body []byte) ([]byte, error) {
	var request wire.ViewLeaseRequest
	if err := request.Decode(body); err != nil {
		return nil, err
	}
	ctx, cancel := local.WithReplyMargin(ctx)
	defer cancel()
	reply := vl.grantView(ctx, node, incarnation, &request)
	return reply.Append(nil), nil
}

// grantView grants a view lease to a registered incarnation, if this node leads the directory. It first records the lease and its
// epoch in m.Granted, where barriers find it. It then grants the lease only if a majority of the voters confirms this leader's
// term, which shows that no newer leader had been elected when the lease was requested.
func (vl *viewLeases) grantView(ctx context.Context, node, incarnation string, request *wire.ViewLeaseRequest) wire.ViewLeaseReply {
	m, term := vl.groups.Dir.Lead()
	if m == nil {
		return wire.ViewLeaseReply{Code: wire.NotLeader, Hint: vl.groups.Dir.LeaderHint()}
	}
	if p := m.Replica.Progress(); p.Applied < p.Commit { // others may have seen an incarnation end; see inheritedLeases
		return wire.ViewLeaseReply{Code: wire.Unavailable}
	}
	if info, ok := m.DirState.Load().Node(node); !ok || info.Incarnation != incarnation || !info.Joined() {
		return wire.ViewLeaseReply{Code: wire.Unavailable}
	}
	reply := wire.ViewLeaseReply{Code: wire.OK, Length: vl.local.ViewLength()}
	reply.Epoch = m.Granted.Record(term, incarnation, node, vl.local.Uptime(), reply.Length, func() uint64 { return m.DirState.Load().Epoch })
	if vl.quorum.HasMajority(m, term, network.Vote{Replica: request.Replica, Term: request.Term}) {
		return reply
	}
	confirmed := make([]bool, 1)
	vl.quorum.Confirm(ctx, []confirm.Want{{Group: uint32(directory.DirectoryGroup), Term: term}}, confirmed)
	if !confirmed[0] {
		return wire.ViewLeaseReply{Code: wire.Unavailable}
	}
	return reply
}

// viewStatus returns the state of this node's view lease, and the number of view leases that it
// has granted.
func (vl *viewLeases) viewStatus() (l LeaseStatus) {
	if vl.local.Alone() {
		return LeaseStatus{Valid: lease.Usable(vl.local.ViewLength())}
	}
	now := vl.local.Uptime()
	l.Valid = max(vl.local.Views.Current().Until()-now, 0)
	if m, _ := vl.groups.Dir.Lead(); m != nil {
		l.Granted = m.Granted.Len(now)
	}
	return l
}

// awaitViewLease waits until this node's view has a lease.
func (vl *viewLeases) awaitViewLease(ctx context.Context) error {
	for !vl.local.Alone() && vl.local.Views.Current().Until() <= vl.local.Uptime() {
		if err := vl.local.Sleep(ctx, nil, viewLeasePollInterval); err != nil {
			return fmt.Errorf("wait for a lease of the directory: %w", err)
		}
	}
	return nil
}

// viewLeasePollInterval is how often a starting node checks whether its view has a lease.
const viewLeasePollInterval = 10 * time.Millisecond

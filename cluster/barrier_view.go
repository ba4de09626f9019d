package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"cloakroom"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/lease"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/wire"
)

// SettleView is the barrier after a directory change that revokes rights. It returns nil once
// no node can authorize a new request by a view older than epoch, which is in the change's
// result. That normally takes one round trip. For a node that does not answer, SettleView waits
// until its view lease has expired.
//
// [cloakroom.ErrOutcomeUnknown] means that ctx ended first, so a node may still use an older
// view. It is always safe to call SettleView again.
func (c *Cluster) SettleView(ctx context.Context, epoch uint64) error {
	if c.local.Alone() {
		return nil // the only view was published before the change was acknowledged
	}
	err := c.viewLeases.barrier.settle(ctx, c.groups.Dir, epoch)
	if errors.Is(err, cloakroom.ErrUnavailable) {
		err = fmt.Errorf("%w: %w", cloakroom.ErrOutcomeUnknown, err)
	}
	if err != nil {
		return fmt.Errorf("settle directory: %w", err)
	}
	return nil
}

// serveViewSettle runs a barrier for another node, if this node leads the directory.
func (vl *viewLeases) serveViewSettle(ctx context.Context, body []byte) ([]byte, error) {
	var request wire.ViewSettleRequest
	if err := request.Decode(body); err != nil {
		return nil, err
	}
	return vl.barrier.serve(ctx, vl.groups.Dir, request.Epoch), nil
}

func (*viewLeases) position(m *groups.Member) uint64 { return m.DirState.Load().Epoch }

func (vl *viewLeases) holders(ctx context.Context, m *groups.Member, term, epoch uint64) ([]lease.Grant, time.Duration, error) {
	if err := vl.local.AwaitEpoch(ctx, epoch); err != nil { // a view is published just after it is applied
		return nil, 0, err
	}
	now := vl.local.Uptime()
	poll, waitUntil := vl.inheritedLeases(m.Granted.PriorLeaseExpiry(term, now, vl.local.ViewLength()), now)
	return m.Granted.Before(epoch, now, poll), waitUntil, nil
}

// inheritedLeases accounts for the view leases that earlier leaders granted. They are not in this leader's table, and expire by
// priorExpiry. Only registered incarnations get leases. Those that are still registered are returned, to be polled. One that has
// ended got no lease after this node saw it end, so the leases of all ended incarnations expire by waitUntil.
func (vl *viewLeases) inheritedLeases(priorExpiry, now time.Duration) (incarnations []lease.Grant, waitUntil time.Duration) {
	if priorExpiry <= now || vl.local.OnlyMember() {
		return nil, 0
	}
	nodes := vl.local.Directory().Nodes // read before LastEnd, so an incarnation that ends now is in nodes or in LastEnd
	for i := range nodes {
		if n := &nodes[i]; n.Active() {
			incarnations = append(incarnations, lease.Grant{Replica: n.Incarnation, Node: n.Name, Expires: priorExpiry})
		}
	}
	return incarnations, min(priorExpiry, vl.local.Views.LastEnd()+vl.local.ViewLength())
}

func (vl *viewLeases) pollHolder(ctx context.Context, _ *groups.Group, who *lease.Grant, epoch uint64) bool {
	if who.Replica == vl.local.Incarnation {
		return vl.local.AwaitEpoch(ctx, epoch) == nil
	}
	request := wire.ViewAwaitRequest{Epoch: epoch, Incarnation: who.Replica}
	var reply wire.AwaitReply
	return vl.net.Invoke(ctx, who.Node, wire.ViewAwait, request.Append(nil), &reply) == nil && reply.Code == wire.OK
}

func (*viewLeases) settleCall(_ *groups.Group, epoch uint64) (wire.Method, []byte) {
	return wire.ViewSettle, (&wire.ViewSettleRequest{Epoch: epoch}).Append(nil)
}

// serveViewAwait answers a barrier's poll once this node's view has reached the epoch.
func (vl *viewLeases) serveViewAwait(ctx context.Context, body []byte) ([]byte, error) {
	var request wire.ViewAwaitRequest
	if err := request.Decode(body); err != nil {
		return nil, err
	}
	ctx, cancel := local.WithReplyMargin(ctx)
	defer cancel()
	reply := wire.AwaitReply{Code: wire.Unavailable}
	if request.Incarnation == vl.local.Incarnation && vl.local.AwaitEpoch(ctx, request.Epoch) == nil {
		reply.Code = wire.OK
	}
	return reply.Append(nil), nil
}

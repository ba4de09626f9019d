package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"cloakroom"
	"cloakroom/cluster/lease"
	"cloakroom/cluster/wire"
)

// SettleView is the barrier of a change that takes rights away: it returns nil
// once no node decides a request that comes later by a view from before epoch,
// which is in the result of the change. Normally that takes a round trip; a node
// that does not answer is waited out, for the length of a view's lease at most.
//
// [cloakroom.ErrOutcomeUnknown] says that ctx ended first: some node may still
// go by an older view. Calling it again is always right.
func (vl *viewLeases) SettleView(ctx context.Context, epoch uint64) error {
	if vl.alone() {
		return nil // the one view there is was shown before the change was acknowledged
	}
	err := vl.barrier.settle(ctx, vl.dir, epoch)
	if errors.Is(err, cloakroom.ErrUnavailable) {
		err = fmt.Errorf("%w: %w", cloakroom.ErrOutcomeUnknown, err)
	}
	if err != nil {
		return fmt.Errorf("settle directory: %w", err)
	}
	return nil
}

// serveViewSettle completes a barrier for another node, if this one leads the
// directory.
func (vl *viewLeases) serveViewSettle(ctx context.Context, body []byte) ([]byte, error) {
	var request wire.ViewSettleRequest
	if err := request.Decode(body); err != nil {
		return nil, err
	}
	return vl.barrier.serve(ctx, vl.dir, request.Epoch), nil
}

func (*viewLeases) position(m *member) uint64 { return m.dirState.Load().Epoch }

func (vl *viewLeases) holders(ctx context.Context, m *member, term, epoch uint64) ([]lease.Standing, time.Duration, error) {
	if err := vl.awaitEpoch(ctx, epoch); err != nil { // it is shown a moment after it is applied
		return nil, 0, err
	}
	now := vl.uptime()
	poll, waitUntil := vl.inheritedLeases(m.table.Young(term, now, vl.viewLength()), now)
	return m.table.Before(epoch, now, poll), waitUntil, nil
}

// inherited lists who may have a lease until young that an earlier leader granted,
// of which the table knows nothing: only registered lives were granted one. Those
// that still are can be asked. None was granted after this node saw the life end,
// so rest is until when those may have one that are over.
func (vl *viewLeases) inheritedLeases(priorExpiry, now time.Duration) (lives []lease.Standing, waitUntil time.Duration) {
	if priorExpiry <= now {
		return nil, 0
	}
	nodes := vl.Directory().Nodes // before lastEnd: a life that ends now is in one of them
	for i := range nodes {
		if n := &nodes[i]; n.Seated() {
			lives = append(lives, lease.Standing{Replica: n.Life, Node: n.Name, Over: priorExpiry})
		}
	}
	return lives, min(priorExpiry, vl.views.lastEnd()+vl.viewLength())
}

func (vl *viewLeases) pollHolder(ctx context.Context, _ *group, who *lease.Standing, epoch uint64) bool {
	if who.Replica == vl.life {
		return vl.awaitEpoch(ctx, epoch) == nil
	}
	request := wire.ViewAwaitRequest{Epoch: epoch, Life: who.Replica}
	var reply wire.AwaitReply
	return vl.net.invoke(ctx, who.Node, wire.ViewAwait, request.Append(nil), &reply) == nil && reply.Code == wire.OK
}

func (*viewLeases) settleCall(_ *group, epoch uint64) (wire.Method, []byte) {
	return wire.ViewSettle, (&wire.ViewSettleRequest{Epoch: epoch}).Append(nil)
}

// serveViewAwait answers once the view shown here has come to an epoch.
func (vl *viewLeases) serveViewAwait(ctx context.Context, body []byte) ([]byte, error) {
	var request wire.ViewAwaitRequest
	if err := request.Decode(body); err != nil {
		return nil, err
	}
	ctx, cancel := withReplyMargin(ctx)
	defer cancel()
	reply := wire.AwaitReply{Code: wire.Unavailable}
	if request.Life == vl.life && vl.awaitEpoch(ctx, request.Epoch) == nil {
		reply.Code = wire.OK
	}
	return reply.Append(nil), nil
}

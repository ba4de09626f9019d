package cluster

import (
	"context"
	"fmt"
	"time"

	"cloakroom"
	"cloakroom/cluster/lease"
	"cloakroom/cluster/wire"
)

// Settle is the barrier of an erasure: it returns nil once no replica answers
// a read that starts later from a state before at, which is the index that
// [Cluster.Propose] returned for the write. Normally that takes a round trip;
// who does not answer is waited out, and so is a leader that has just come. It
// never takes longer than a lease lasts, whatever becomes of the shard.
//
// [cloakroom.ErrOutcomeUnknown] says that ctx ended first: some replica may
// still answer from before. Calling it again is always right.
// [cloakroom.ErrMalformed] is for an index that is none of this shard.
func (rl *readLeases) Settle(ctx context.Context, at cloakroom.Index) error {
	s, err := rl.shard(at.Shard)
	if err != nil {
		return fmt.Errorf("settle: %w", err)
	}
	if at.Index == 0 || at.Generation != s.generation.Load() {
		return fmt.Errorf("settle shard %d: no index of this generation: %w", at.Shard, cloakroom.ErrMalformed)
	}
	if rl.alone() {
		return nil // alone: the one replica has applied what it acknowledged
	}
	if err := rl.settle(ctx, s, at.Index); err != nil {
		return fmt.Errorf("settle shard %d: %w: %w", at.Shard, cloakroom.ErrOutcomeUnknown, err)
	}
	return nil
}

// settle has the leader complete a barrier, or waits until all leases from
// before it are over: the caller knows already that at is carried out, so none
// that is asked for from now on is from before.
func (rl *readLeases) settle(ctx context.Context, s *shard, at uint64) error {
	length := rl.leaseLength()
	over := rl.uptime() + length
	asking, cancel := context.WithTimeout(ctx, length)
	defer cancel()
	if rl.barrier.settle(asking, s.group, at) == nil {
		return nil
	}
	return rl.waitUntil(ctx, over)
}

// serveSettle completes a barrier for another node, if this one leads.
func (rl *readLeases) serveSettle(ctx context.Context, body []byte) ([]byte, error) {
	var request wire.SettleRequest
	if err := request.Decode(body); err != nil {
		return nil, err
	}
	s, err := rl.shardOf(groupID(request.Group), request.Generation)
	if err != nil {
		return (&wire.SettleReply{Code: wire.CodeOf(err)}).Append(nil), nil
	}
	return rl.barrier.serve(ctx, s.group, request.Index), nil
}

func (*readLeases) position(m *member) uint64 { return m.replica.AppliedIndex() }

func (rl *readLeases) holders(_ context.Context, m *member, term, at uint64) ([]lease.Standing, time.Duration, error) {
	now := rl.uptime()
	waitUntil := m.table.Young(term, now, rl.leaseLength())
	all := m.table.Before(at, now, nil)
	poll := all[:0]
	for _, who := range all {
		switch {
		case who.Replica == m.self.ID: // it had applied at before the table was read
		case who.Node == rl.cfg.Node: // an earlier replica of this node
			waitUntil = max(waitUntil, who.Over)
		default:
			poll = append(poll, who)
		}
	}
	return poll, waitUntil, nil
}

func (rl *readLeases) pollHolder(ctx context.Context, g *group, who *lease.Standing, at uint64) bool {
	request := wire.AwaitRequest{Group: uint32(g.id), Generation: g.generation.Load(), Index: at, Replica: who.Replica}
	var reply wire.AwaitReply
	return rl.net.invoke(ctx, who.Node, wire.Await, request.Append(nil), &reply) == nil && reply.Code == wire.OK
}

func (*readLeases) settleCall(g *group, at uint64) (wire.Method, []byte) {
	return wire.Settle, (&wire.SettleRequest{Group: uint32(g.id), Generation: g.generation.Load(), Index: at}).Append(nil)
}

// serveAwait answers once a replica of this node, that very one, is beyond an
// index.
func (rl *readLeases) serveAwait(ctx context.Context, body []byte) ([]byte, error) {
	var request wire.AwaitRequest
	if err := request.Decode(body); err != nil {
		return nil, err
	}
	reply := wire.AwaitReply{Code: wire.Unavailable}
	if s, err := rl.shardOf(groupID(request.Group), request.Generation); err == nil {
		ctx, cancel := withReplyMargin(ctx)
		defer cancel()
		if rl.awaitReplica(ctx, s, request.Replica, request.Index) {
			reply.Code = wire.OK
		}
	}
	return reply.Append(nil), nil
}

// beyond waits until a replica answers no read from before an index any more:
// it has applied it, or it lived in this process and is out of service. One
// that this process does not know may live on in another.
func (rl *readLeases) awaitReplica(ctx context.Context, s *shard, id string, index uint64) bool {
	m := s.member.Load()
	if m == nil || m.self.ID != id {
		return rl.startedLocally(id)
	}
	return m.replica.AwaitApplied(ctx, index) == nil || !m.replica.InService()
}

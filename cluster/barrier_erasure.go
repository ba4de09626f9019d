package cluster

import (
	"context"
	"fmt"
	"time"

	"cloakroom"
	"cloakroom/cluster/lease"
	"cloakroom/cluster/wire"
)

// Settle is the barrier after an erasure. It returns nil once no replica can answer a new read
// from a state older than at, the index that [Cluster.Propose] returned for the erasure.
// That normally takes one round trip. Settle waits out the leases of replicas that do not
// answer, and those that a new leader's predecessor may have granted. It never takes longer
// than one lease, whatever happens to the shard.
//
// [cloakroom.ErrOutcomeUnknown] means that ctx ended first, so a replica may still answer from
// the old state. It is always safe to call Settle again. [cloakroom.ErrMalformed] means that at
// is not an index of the shard's current generation.
func (rl *readLeases) Settle(ctx context.Context, at cloakroom.Index) error {
	s, err := rl.shard(at.Shard)
	if err != nil {
		return fmt.Errorf("settle: %w", err)
	}
	if at.Index == 0 || at.Generation != s.generation.Load() {
		return fmt.Errorf("settle shard %d: no index of this generation: %w", at.Shard, cloakroom.ErrMalformed)
	}
	if rl.alone() {
		return nil // the only replica has applied every write that it acknowledged
	}
	if err := rl.settle(ctx, s, at.Index); err != nil {
		return fmt.Errorf("settle shard %d: %w: %w", at.Shard, cloakroom.ErrOutcomeUnknown, err)
	}
	return nil
}

// settle asks the leader to run the barrier. If that fails, it waits for one lease length
// instead: the caller knows that at is applied, so every lease requested from now on includes it.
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

// serveSettle runs a barrier for another node, if this node leads the shard.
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

func (rl *readLeases) holders(_ context.Context, m *member, term, at uint64) ([]lease.Grant, time.Duration, error) {
	now := rl.uptime()
	waitUntil := m.table.PriorLeaseExpiry(term, now, rl.leaseLength())
	all := m.table.Before(at, now, nil)
	poll := all[:0]
	for _, who := range all {
		switch {
		case who.Replica == m.self.ID: // the leader applied at before it read its table
		case who.Node == rl.cfg.Node: // an earlier replica of this node
			waitUntil = max(waitUntil, who.Expires)
		default:
			poll = append(poll, who)
		}
	}
	return poll, waitUntil, nil
}

func (rl *readLeases) pollHolder(ctx context.Context, g *group, who *lease.Grant, at uint64) bool {
	request := wire.AwaitRequest{Group: uint32(g.id), Generation: g.generation.Load(), Index: at, Replica: who.Replica}
	var reply wire.AwaitReply
	return rl.net.invoke(ctx, who.Node, wire.Await, request.Append(nil), &reply) == nil && reply.Code == wire.OK
}

func (*readLeases) settleCall(g *group, at uint64) (wire.Method, []byte) {
	return wire.Settle, (&wire.SettleRequest{Group: uint32(g.id), Generation: g.generation.Load(), Index: at}).Append(nil)
}

// serveAwait answers a barrier's poll once the named replica has applied the index.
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

// awaitReplica waits until replica id can no longer answer reads from before index, and reports
// whether that is so: the replica has applied index, or it ran in this process and is out of
// service. A replica that is unknown here may still run in another process.
func (rl *readLeases) awaitReplica(ctx context.Context, s *shard, id string, index uint64) bool {
	m := s.member.Load()
	if m == nil || m.self.ID != id {
		return rl.startedLocally(id)
	}
	return m.replica.AwaitApplied(ctx, index) == nil || !m.replica.InService()
}

package cluster

import (
	"context"
	"fmt"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/lease"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/wire"
)

// Settle is the barrier after an erasure. It returns nil once no replica can answer a new read
// from a state older than index, which [Cluster.Propose] returned for the erasure.
// That normally takes one round trip. Settle waits out the leases of replicas that do not
// answer, and those that a new leader's predecessor may have granted. It never takes longer
// than one lease, whatever happens to the shard.
//
// [cloakroom.ErrOutcomeUnknown] means that ctx ended first, so a replica may still answer from
// the old state. It is always safe to call Settle again. [cloakroom.ErrMalformed] means that index
// is not of the shard's current generation.
func (c *Cluster) Settle(ctx context.Context, index cloakroom.Index) error {
	s, err := c.groups.Shard(index.Shard)
	if err != nil {
		return fmt.Errorf("settle: %w", err)
	}
	if index.Index == 0 || index.Generation != s.Generation.Load() {
		return fmt.Errorf("settle shard %d: no index of this generation: %w", index.Shard, cloakroom.ErrMalformed)
	}
	if c.local.Alone() {
		return nil // the only replica has applied every write that it acknowledged
	}
	if err := c.readLeases.settle(ctx, s, index.Index); err != nil {
		return fmt.Errorf("settle shard %d: %w: %w", index.Shard, cloakroom.ErrOutcomeUnknown, err)
	}
	return nil
}

// settle asks the leader to run the barrier. If that fails, it waits for one lease length
// instead: the caller knows that position is applied, so every lease requested from now on includes it.
func (rl *readLeases) settle(ctx context.Context, s *groups.Shard, position uint64) error {
	length := rl.local.LeaseLength()
	over := rl.local.Uptime() + length
	asking, cancel := context.WithTimeout(ctx, length)
	defer cancel()
	if rl.barrier.settle(asking, s.Group, position) == nil {
		return nil
	}
	return rl.local.WaitUntil(ctx, over)
}

// serveSettle runs a barrier for another node, if this node leads the shard.
func (rl *readLeases) serveSettle(ctx context.Context, body []byte) ([]byte, error) {
	var request wire.SettleRequest
	if err := request.Decode(body); err != nil {
		return nil, err
	}
	s, err := rl.groups.ShardOf(directory.GroupID(request.Group), request.Generation)
	if err != nil {
		return (&wire.SettleReply{Code: wire.CodeOf(err)}).Append(nil), nil
	}
	return rl.barrier.serve(ctx, s.Group, request.Index), nil
}

func (*readLeases) position(m *groups.Member) uint64 { return m.Replica.AppliedIndex() }

func (rl *readLeases) holders(_ context.Context, m *groups.Member, term, position uint64) ([]lease.Grant, time.Duration, error) {
	now := rl.local.Uptime()
	waitUntil := m.Granted.PriorLeaseExpiry(term, now, rl.local.LeaseLength())
	if rl.local.OnlyMember() {
		waitUntil = 0
	}
	all := m.Granted.Before(position, now, nil)
	poll := all[:0]
	for _, who := range all {
		switch {
		case who.Replica == m.Self.ID: // the leader itself, which has applied position (see runAsLeader)
		case who.Node == rl.local.Name: // an earlier replica on this node: it is not polled, so wait out its lease
			waitUntil = max(waitUntil, who.Expires)
		default:
			poll = append(poll, who)
		}
	}
	return poll, waitUntil, nil
}

func (rl *readLeases) pollHolder(ctx context.Context, g *groups.Group, who *lease.Grant, position uint64) bool {
	request := wire.AwaitRequest{Group: uint32(g.ID), Generation: g.Generation.Load(), Index: position, Replica: who.Replica}
	poll := func(ctx context.Context) bool {
		var reply wire.AwaitReply
		return rl.net.Invoke(ctx, who.Node, wire.Await, request.Append(nil), &reply) == nil && reply.Code == wire.OK
	}
	if node, isReader := rl.readReplicaNode(g.ID, who.Replica); isReader {
		return rl.pollReadReplica(ctx, &node, poll)
	}
	return poll(ctx)
}

func (*readLeases) settleCall(g *groups.Group, position uint64) (wire.Method, []byte) {
	return wire.Settle, (&wire.SettleRequest{Group: uint32(g.ID), Generation: g.Generation.Load(), Index: position}).Append(nil)
}

// serveAwait answers a barrier's poll once the named replica has applied the index.
func (rl *readLeases) serveAwait(ctx context.Context, body []byte) ([]byte, error) {
	var request wire.AwaitRequest
	if err := request.Decode(body); err != nil {
		return nil, err
	}
	reply := wire.AwaitReply{Code: wire.Unavailable}
	if s, err := rl.groups.ShardOf(directory.GroupID(request.Group), request.Generation); err == nil {
		ctx, cancel := local.WithReplyMargin(ctx)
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
func (rl *readLeases) awaitReplica(ctx context.Context, s *groups.Shard, id string, index uint64) bool {
	m := s.Member()
	if m == nil || m.Self.ID != id {
		return rl.startedLocally(id)
	}
	return m.Replica.AwaitApplied(ctx, index) == nil || !m.Replica.InService()
}

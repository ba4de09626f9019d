package cluster

import (
	"context"
	"fmt"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/wire"
	"cloakroom/internal/wait"
)

// ListLiving returns the next record tokens of a shard's living subjects. It asks the shard's leader, on this node or
// another, and retries until ctx ends.
func (c *Cluster) ListLiving(ctx context.Context, id cloakroom.ShardID,
	after cloakroom.RecordToken) ([]cloakroom.RecordToken, error) {
	const pause = 20 * time.Millisecond
	s, err := c.groups.Shard(id)
	if err != nil {
		return nil, err
	}
	for try := 0; ; try++ {
		if tokens, err := c.Living(id, after, wire.MaxLiving); err == nil || c.local.Alone() {
			return tokens, err
		}
		if node := c.net.Router.GuessLeader(s.Group, "", try); node != "" {
			request := wire.LivingRequest{Group: uint32(s.ID), Generation: s.Generation.Load(), After: after}
			var reply wire.LivingReply
			attempt, cancel := context.WithTimeout(ctx, local.AttemptTimeout)
			err := c.net.Invoke(attempt, node, wire.Living, request.Append(nil), &reply)
			cancel()
			if err == nil && reply.Code == wire.OK {
				return reply.Tokens, nil
			}
		}
		if wait.For(ctx, pause) != nil {
			return nil, fmt.Errorf("list shard %d: no answer from a leader: %w", id, cloakroom.ErrUnavailable)
		}
	}
}

// serveLiving answers another node's [Cluster.ListLiving].
func (c *Cluster) serveLiving(body []byte) ([]byte, error) {
	var request wire.LivingRequest
	if err := request.Decode(body); err != nil {
		return nil, err
	}
	var reply wire.LivingReply
	s, err := c.groups.ShardOf(directory.GroupID(request.Group), request.Generation)
	if err == nil {
		reply.Tokens, err = c.Living(s.ShardID, request.After, wire.MaxLiving)
	}
	reply.Code = wire.CodeOf(err)
	return reply.Append(nil), nil
}

package cluster

import (
	"context"
	"fmt"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wire"
	"cloakroom/internal/wait"
)

// ListLiving is [Cluster.Living] for a shard that any node leads. It needs cluster level 1.
func (rd *reader) ListLiving(ctx context.Context, id cloakroom.ShardID, after cloakroom.Token) ([]cloakroom.Token, error) {
	const pause = 20 * time.Millisecond
	s, err := rd.shard(id)
	if err != nil {
		return nil, err
	}
	for try := 0; ; try++ {
		if tokens, err := rd.Living(id, after, wire.MaxLiving); err == nil || rd.alone() {
			return tokens, err
		}
		if node := rd.router.guessLeader(s.group, "", try); node != "" {
			request := wire.LivingRequest{Group: uint32(s.id), Generation: s.generation.Load(), After: after}
			var reply wire.LivingReply
			attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
			err := rd.net.invoke(attempt, node, wire.Living, request.Append(nil), &reply)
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

func (rd *reader) serveLiving(body []byte) ([]byte, error) {
	var request wire.LivingRequest
	if err := request.Decode(body); err != nil {
		return nil, err
	}
	var reply wire.LivingReply
	s, err := rd.shardOf(directory.GroupID(request.Group), request.Generation)
	if err == nil {
		reply.Tokens, err = rd.Living(s.shard, request.After, wire.MaxLiving)
	}
	reply.Code = wire.CodeOf(err)
	return reply.Append(nil), nil
}

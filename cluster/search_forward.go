package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/wait"
)

// A leader without a search index lets a follower answer in its place:
//
//  1. The leader confirms its position with [Cluster.CheckLocal], and picks one of its [Cluster.Followers].
//  2. The follower waits for that position with [LocalReplica.AwaitPosition], and searches.
//  3. The leader calls [Cluster.AwaitCommitted] before it passes the answer on.

// FollowerNode is a replica of a shard on another node.
type FollowerNode struct {
	Node  string
	Voter bool // it has caught up once, so its node knows the shard's generation
}

// Followers returns the replicas and read replicas that a generation of a shard has on other live nodes.
func (c *Cluster) Followers(id cloakroom.ShardID, generation uint32) (followers []FollowerNode) {
	info, _ := c.Directory().Group(directory.ShardGroup(id))
	if c.local.Alone() || info.Generation != generation {
		return nil
	}
	for _, r := range slices.Concat(info.Replicas, info.ReadReplicas) {
		if r.Node != c.local.Name && c.net.Tracker.Alive(r.Node) {
			followers = append(followers, FollowerNode{Node: r.Node, Voter: r.State == directory.Voter})
		}
	}
	return followers
}

// Announce tells the followers of a shard what is committed, if this node leads it. They would otherwise learn of a
// command that only advances the time up to a second late.
func (c *Cluster) Announce(id cloakroom.ShardID) {
	if l, there := c.LocalReplica(id); there {
		l.member.Replica.Announce()
	}
}

// AwaitPosition waits until this copy has applied a leader's [Part.Position]. The [Watcher] has then received every
// change up to it. A copy of another generation fails at once.
func (l LocalReplica) AwaitPosition(ctx context.Context, generation uint32, index uint64) error {
	if l.member.Generation != generation {
		return fmt.Errorf("shard %d has another generation: %w", l.shard.ShardID, cloakroom.ErrUnavailable)
	}
	return l.member.Replica.AwaitApplied(ctx, index)
}

// AwaitCommitted confirms that this node leads the shards of parts, and waits until it has applied all that they have
// committed. It sets Err of the other parts. A follower can apply an entry before its leader does, and a later read at
// the leader must not miss what the follower has shown.
func (c *Cluster) AwaitCommitted(ctx context.Context, parts []Part) {
	c.CheckLocal(ctx, cloakroom.Linearizable, parts)
	for i := range parts {
		if parts[i].Err == nil {
			parts[i].Err = c.awaitCommitted(ctx, parts[i].Shard)
		}
	}
}

func (c *Cluster) awaitCommitted(ctx context.Context, id cloakroom.ShardID) error {
	l, there := c.LocalReplica(id)
	if !there {
		return fmt.Errorf("the replica of shard %d has stopped: %w", id, cloakroom.ErrUnavailable)
	}
	commit := l.member.Replica.Progress().Commit
	// AwaitApplied would not do, because the entry may be no command.
	for l.member.Replica.Progress().Applied < commit {
		if wait.For(ctx, time.Millisecond) != nil {
			return fmt.Errorf("wait for the commits of shard %d: %w", id, cloakroom.ErrUnavailable)
		}
	}
	return nil
}

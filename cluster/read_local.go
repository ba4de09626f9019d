package cluster

import (
	"context"
	"fmt"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
)

// LocalReplica is this node's copy of a shard, read without a lease. Two values are equal if
// they are the same copy. Its methods return [cloakroom.ErrUnavailable] once the copy has gone.
type LocalReplica struct {
	groups *groups.Table
	shard  *groups.Shard
	member *groups.Member
}

// LocalReplica returns this node's copy of a shard, if it has one in service.
func (c *Cluster) LocalReplica(id cloakroom.ShardID) (LocalReplica, bool) {
	shards := c.groups.Shards.Load()
	if shards == nil || int(id) >= len(*shards) {
		return LocalReplica{}, false
	}
	s := (*shards)[id]
	m := s.Member()
	return LocalReplica{c.groups, s, m}, m != nil && m.Replica.InService()
}

// use calls f with the copy's state machine, which cannot be freed during the call.
func (l LocalReplica) use(f func(Machine)) error {
	l.groups.MembersMu.RLock()
	defer l.groups.MembersMu.RUnlock()
	if l.shard.Member() == l.member {
		f(l.member.Machine)
		if l.member.Replica.InService() {
			return nil
		}
	}
	return fmt.Errorf("the replica of shard %d has stopped: %w", l.shard.ShardID, cloakroom.ErrUnavailable)
}

// Living returns the record tokens of living subjects, like [Cluster.Living], but this copy need not lead its shard.
func (l LocalReplica) Living(after cloakroom.RecordToken, limit int) (tokens []cloakroom.RecordToken, err error) {
	err = l.use(func(m Machine) { tokens = m.(sweepableMachine).Living(after, limit, nil) })
	return tokens, err
}

// Read appends one span for each record token to dst.
func (l LocalReplica) Read(tokens []cloakroom.RecordToken, dst *command.Records) error {
	return l.use(func(m Machine) { m.Read(tokens, dst.Extend(len(tokens)), dst) })
}

// CheckLocal sets Err of each part whose shard this node could not read with the given consistency
// without asking another node. For the other parts, the [Watcher] has received every change that
// such a read would see. Parts are as for [Cluster.ReadParts], but need no Tokens. Like another node's read,
// it works while this node is still starting.
func (c *Cluster) CheckLocal(ctx context.Context, consistency cloakroom.Consistency, parts []Part) {
	c.ReadLocal(ctx, consistency, parts, new(command.Records))
}

// ReadLocal is [Cluster.CheckLocal], and also appends the records of the parts' Tokens to dst. At
// [cloakroom.Linearizable], the Watcher has received every change that was applied before they were read.
func (c *Cluster) ReadLocal(ctx context.Context, consistency cloakroom.Consistency, parts []Part, dst *command.Records) {
	r := c.reader.reads.get()
	defer c.reader.reads.put(r)
	r.init(c.reader, c.groups.Shards.Load(), consistency, parts, dst)
	if consistency == cloakroom.Lease && !c.local.Alone() {
		r.readLeased(r.pending)
	}
	r.readAsLeader(ctx, r.pending)
	for i := range r.pending.each {
		parts[i].Err = local.ErrNotLeader
	}
	for i := range parts {
		if consistency == cloakroom.Linearizable && parts[i].Err == nil {
			leader := LocalReplica{c.groups, r.shards[i], r.members[i]}
			parts[i].Position, parts[i].Err = leader.position()
		}
	}
}

// watchedMachine is a Machine that has a [Watcher].
type watchedMachine interface {
	AwaitEntry()
	Applied() uint64
}

// position returns an index that covers every change that was readable in this copy at the call. The watcher has
// received them all. The replica's AppliedIndex would not do, because it moves only after an entry can be read.
func (l LocalReplica) position() (cloakroom.Index, error) {
	at := cloakroom.Index{Shard: l.shard.ShardID, Generation: l.member.Generation}
	err := l.use(func(m Machine) {
		watched := m.(watchedMachine)
		watched.AwaitEntry()
		at.Index = watched.Applied()
	})
	return at, err
}

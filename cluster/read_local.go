package cluster

import (
	"context"
	"fmt"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/wire"
)

// LocalReplica is this node's copy of a shard, read without a lease. Two values are equal if
// they are the same copy. Its methods return [cloakroom.ErrUnavailable] once the copy has gone.
type LocalReplica struct {
	groups *groups
	shard  *shard
	member *member
}

// LocalReplica returns this node's copy of a shard, if it has one in service.
func (gs *groups) LocalReplica(id cloakroom.ShardID) (LocalReplica, bool) {
	shards := gs.shards.Load()
	if shards == nil || int(id) >= len(*shards) {
		return LocalReplica{}, false
	}
	s := (*shards)[id]
	m := s.member.Load()
	return LocalReplica{gs, s, m}, m != nil && m.replica.InService()
}

// use calls f with the copy's state machine, which cannot be freed during the call.
func (l LocalReplica) use(f func(Machine)) error {
	l.groups.membersMu.RLock()
	defer l.groups.membersMu.RUnlock()
	if l.shard.member.Load() == l.member {
		if f(l.member.machine); l.member.replica.InService() {
			return nil
		}
	}
	return fmt.Errorf("the replica of shard %d has stopped: %w", l.shard.shard, cloakroom.ErrUnavailable)
}

// Living is [Cluster.Living] for this copy, whether it leads or not.
func (l LocalReplica) Living(after cloakroom.Token, limit int) (tokens []cloakroom.Token, err error) {
	err = l.use(func(m Machine) { tokens = m.(sweepableMachine).Living(after, limit, nil) })
	return tokens, err
}

// Read appends one span for each token to dst.
func (l LocalReplica) Read(tokens []cloakroom.Token, dst *command.Records) error {
	return l.use(func(m Machine) { m.Read(tokens, dst.Extend(len(tokens)), dst) })
}

// CheckLocal sets Err of each part whose shard this node could not read at that consistency
// without asking another node. For the other parts, the [Watcher] has received every change that
// such a read would see. Parts are as for [Cluster.ReadParts], without tokens.
func (rd *reader) CheckLocal(ctx context.Context, level cloakroom.Level, parts []Part) {
	r := rd.reads.get()
	defer rd.reads.put(r)
	r.init(rd, rd.ready.Load(), level, parts, new(command.Records))
	if level == cloakroom.Lease && !rd.alone() {
		r.readLeased(r.pending)
	}
	r.readAsLeader(ctx, r.pending)
	for i := range r.pending.each {
		parts[i].Err = errNotLeader
	}
	for i := range parts {
		if l, ok := rd.LocalReplica(parts[i].Shard); ok && level == cloakroom.Linearizable && parts[i].Err == nil {
			// An entry is readable before its Apply has notified the watcher.
			parts[i].Err = l.use(func(m Machine) { m.(stateMachine).AwaitEntry() })
		}
	}
}

// ReplicaNode returns another node to ask about a shard, or "". Successive tries return the
// leader and each replica in turn. It skips a silent node if a live one exists or the shard is down.
func (rt *router) ReplicaNode(id cloakroom.ShardID, try int) string {
	s, err := rt.shard(id)
	if err != nil || rt.alone() {
		return ""
	}
	if rt.down(s.group) {
		return rt.liveHolder(s.group, try)
	}
	return rt.readNode(s.group, try, "")
}

// AskSearch sends a search to another node, which hands it to [Config.Search].
func (c *Cluster) AskSearch(ctx context.Context, node string, request []byte) ([]byte, error) {
	c.net.calls.count(wire.Search)
	return c.net.Call(ctx, node, uint8(wire.Search), request)
}

func (c *Cluster) serveSearch(ctx context.Context, request []byte) ([]byte, error) {
	if c.cfg.Search == nil {
		return nil, cloakroom.ErrUnavailable
	}
	return c.cfg.Search(ctx, request)
}

// HasFreeMemory reports whether that much more record memory can be used without touching the reserve.
func (w *writer) HasFreeMemory(bytes int) bool {
	free, limit := w.cfg.RecordMemory()
	return limit == 0 || free-w.claimed.Load()-int64(bytes) >= w.tracker.reserve(limit)
}

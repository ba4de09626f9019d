package network

import (
	"math/bits"
	"slices"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
)

// sources names, for each shard without a local replica, the node to ask in a read of several shards
// at lease consistency. An element is "" if no node with a replica answers.
type sources []string

// ChooseSources picks a node to read from for each shard without a local replica. It uses few distinct nodes, of those heard
// since the given tick: a call costs far more than the records in it, and any replica with a lease may answer. In a cluster of
// five, a read of all shards thus calls two nodes instead of four leaders.
func (rt *Router) ChooseSources(since int64) {
	view := rt.local.Directory()
	var nodes []string
	self := slices.IndexFunc(view.Nodes, func(n directory.NodeInfo) bool { return n.Name == rt.local.Name })
	for i := range view.Nodes { // start after this node, so that different nodes break ties differently
		if name := view.Nodes[(self+1+i)%len(view.Nodes)].Name; name != rt.local.Name && rt.tracker.HeardSince(name, since) {
			nodes = append(nodes, name)
		}
	}
	shards, holds := rt.groups.AllShards(), make([]uint64, len(nodes))
	for at, s := range shards {
		if rt.readsLocally(s) {
			continue
		}
		info, _ := view.Group(s.ID)
		for i := range info.Replicas {
			r := &info.Replicas[i]
			if n := slices.Index(nodes, r.Node); n >= 0 && r.State == directory.Voter && view.LogSurvives(r) {
				holds[n] |= 1 << at
			}
		}
	}
	chosen := cover(len(shards), nodes, holds)
	rt.sources.Store(&chosen)
}

// readsLocally reports whether this node has a replica of s. A read replica counts only while it has a lease.
func (rt *Router) readsLocally(s *groups.Shard) bool {
	m := s.Member()
	if rt.groups.IsReadReplica(s.Group, m) {
		return m.Lease.Until() > rt.local.Uptime()
	}
	return m != nil
}

// cover is a greedy set cover: it takes the node that holds most of the remaining shards, until no
// node adds any. holds has a bit set of shards for each node.
func cover(shards int, nodes []string, holds []uint64) sources {
	chosen := make(sources, shards)
	for covered := uint64(0); ; {
		best, adds := 0, uint64(0)
		for n, held := range holds {
			if bits.OnesCount64(held&^covered) > bits.OnesCount64(adds) {
				best, adds = n, held&^covered
			}
		}
		if adds == 0 {
			return chosen
		}
		for at := range chosen {
			if adds&(1<<at) != 0 {
				chosen[at] = nodes[best]
			}
		}
		covered |= adds
	}
}

// Source returns the node that ChooseSources has chosen for s, or "".
func (rt *Router) Source(s *groups.Shard) string {
	if chosen := rt.sources.Load(); chosen != nil && int(s.ShardID) < len(*chosen) {
		return (*chosen)[s.ShardID]
	}
	return ""
}

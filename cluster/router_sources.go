package cluster

import (
	"math/bits"
	"slices"

	"cloakroom/cluster/directory"
)

// sources names, for each shard without a local replica, the node to ask in a read of several shards
// at lease consistency. An element is "" if no node with a replica answers.
type sources []string

// chooseSources covers the shards that this node lacks with few of the nodes that have answered
// since a tick. A call costs far more than the records in it, and any replica with a lease may
// answer. In a cluster of five, a read of all shards thus calls two nodes instead of four leaders.
func (rt *router) chooseSources(since int64) {
	view := rt.Directory()
	var nodes []string
	self := slices.IndexFunc(view.Nodes, func(n directory.NodeInfo) bool { return n.Name == rt.cfg.Node })
	for i := range view.Nodes { // each node begins with its successor, so that ties spread the load
		if name := view.Nodes[(self+1+i)%len(view.Nodes)].Name; name != rt.cfg.Node && rt.net.tracker.heardSince(name, since) {
			nodes = append(nodes, name)
		}
	}
	shards, holds := rt.allShards(), make([]partSet, len(nodes))
	for at, s := range shards {
		if s.member.Load() != nil {
			continue
		}
		info, _ := view.Group(s.id)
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

// cover is a greedy set cover: it takes the node that holds most of the remaining shards, until no
// node adds any.
func cover(shards int, nodes []string, holds []partSet) sources {
	chosen := make(sources, shards)
	for covered := partSet(0); ; {
		best, adds := 0, partSet(0)
		for n, held := range holds {
			if bits.OnesCount64(uint64(held&^covered)) > bits.OnesCount64(uint64(adds)) {
				best, adds = n, held&^covered
			}
		}
		if adds == 0 {
			return chosen
		}
		for at := range adds.each {
			chosen[at] = nodes[best]
		}
		covered |= adds
	}
}

// source returns the node that chooseSources has chosen for s, or "".
func (rt *router) source(s *shard) string {
	if chosen := rt.sources.Load(); chosen != nil && int(s.shard) < len(*chosen) {
		return (*chosen)[s.shard]
	}
	return ""
}

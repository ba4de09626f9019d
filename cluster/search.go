package cluster

import (
	"cloakroom"
	"cloakroom/cluster/directory"
)

// SourceNode returns the node that a read of several shards at lease consistency asks first about a shard, or ""
// if there is no such choice. Few nodes cover all shards. See [Cluster.ReplicaNode] for further tries.
func (c *Cluster) SourceNode(id cloakroom.ShardID) string {
	s, err := c.groups.Shard(id)
	if err != nil || c.local.Alone() {
		return ""
	}
	return c.net.Router.Source(s)
}

// LoadingReplicas counts the shards whose voter on this node has not started yet, and has not failed either. A node
// serves before it has loaded them.
func (c *Cluster) LoadingReplicas() (count int) {
	view := c.Directory()
	for _, s := range c.groups.AllShards() {
		failed := s.Failure.Load() != nil || s.Damage.Load() != nil || s.LogLost.Load()
		if s.Member() != nil || failed {
			continue
		}
		info, _ := view.Group(s.ID)
		for i := range info.Replicas {
			r := &info.Replicas[i]
			if r.Node == c.local.Name && r.State == directory.Voter && view.LogSurvives(r) {
				count++
			}
		}
	}
	return count
}

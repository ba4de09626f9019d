package cluster

import "cloakroom"

// SourceNode returns the node that a read of several shards at lease consistency asks first about a shard, or ""
// if there is no such choice. Few nodes cover all shards. See [Cluster.ReplicaNode] for further tries.
func (c *Cluster) SourceNode(id cloakroom.ShardID) string {
	s, err := c.groups.Shard(id)
	if err != nil || c.local.Alone() {
		return ""
	}
	return c.net.Router.Source(s)
}

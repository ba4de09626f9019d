package cluster

import (
	"cloakroom"
	"cloakroom/cluster/directory"
)

// WatchShardLeaders returns a func that reports whether each of the shards had a leader at this call, and has the same
// one now. A commit that has not ended is then slow, and a retry would not be faster.
func (c *Cluster) WatchShardLeaders(shards []cloakroom.ShardID) (unchanged func() bool) {
	ids := make([]directory.GroupID, len(shards))
	for i, shard := range shards {
		ids[i] = directory.ShardGroup(shard)
	}
	return c.watchLeaders(ids...)
}

// WatchDirectoryLeader is [Cluster.WatchShardLeaders] for the directory.
func (c *Cluster) WatchDirectoryLeader() (unchanged func() bool) {
	return c.watchLeaders(directory.DirectoryGroup)
}

func (c *Cluster) watchLeaders(ids ...directory.GroupID) (unchanged func() bool) {
	leaders := make(map[directory.GroupID]string)
	for _, id := range ids {
		if _, noted := leaders[id]; !noted {
			leaders[id] = c.currentLeader(id)
		}
	}
	return func() bool {
		for id, leader := range leaders {
			if leader == "" || c.currentLeader(id) != leader {
				return false
			}
		}
		return true
	}
}

// currentLeader returns the node that leads a group, or "".
func (c *Cluster) currentLeader(id directory.GroupID) string {
	g := c.groups.Group(id)
	if g == nil {
		return ""
	}
	return c.net.Router.CurrentLeader(g)
}

package health

import (
	"slices"

	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/topology"
)

// assess says what the cluster lacks and, unless name is "", what it would lose without that node.
func (c *Cluster) assess(name string) topology.Assessment { return topology.Assess(c.topology(), name) }

// topology describes the cluster for [topology.Assess].
func (c *Cluster) topology() *topology.Cluster {
	t := &topology.Cluster{
		Replication:      c.replication(),
		DefersSecondVote: c.Recovery == "continuous",
	}
	for i := range c.Nodes {
		t.Nodes = append(t.Nodes, c.topologyNode(&c.Nodes[i]))
	}
	t.DirectoryVoters = c.directoryVoters(t.Wanted())
	for shard, status := range c.groups() {
		g := topology.Group{
			ID:      groupID(shard),
			Leader:  status.Leader,
			Stopped: slices.ContainsFunc(c.Losses, func(l sysapi.Loss) bool { return l.Stopped && l.Shard == shard }),
			NoRoom:  slices.Contains(c.shortage().Shards, shard),
		}
		for _, m := range status.Members {
			g.Replicas = append(g.Replicas, c.topologyReplica(m, t.Node(m.Node)))
		}
		t.Groups = append(t.Groups, g)
	}
	for i := range c.Shards {
		g := &t.Groups[1+i]
		for _, r := range c.Shards[i].ReadReplicas {
			g.Readers = append(g.Readers, r.Node)
		}
	}
	return t
}

func (c *Cluster) topologyNode(status *sysapi.NodeStatus) *topology.Node {
	listed := c.listed(status.Name)
	n := &topology.Node{
		Name:       status.Name,
		Down:       c.Down(status.Name),
		Absent:     c.checkup(status.Name).Missed || listed.Waits || status.DiskFailed(),
		DiskFailed: status.DiskFailed(),
		Slow:       slowCause(status) != "",
	}
	if listed.State == "pending" {
		n.State = topology.Joining
	}
	switch {
	case listed.Drain == nil:
	case listed.Drain.LeadersOnly:
		n.Drain = topology.DrainLeaders
	default:
		n.Drain = topology.DrainAll
	}
	return n
}

func (c *Cluster) topologyReplica(m sysapi.MemberStatus, node *topology.Node) topology.Replica {
	// m.Lost is not set for a damaged log.
	wasInMemory := node.State == topology.Removed && c.Recovery == "none"
	unusable := !m.Alive && node.Up() && !node.DiskFailed
	return topology.Replica{
		Node:   node,
		State:  directory.ReplicaState(m.State),
		Lost:   m.Lost || wasInMemory || unusable,
		Behind: m.NotWorking,
	}
}

// directoryVoters returns how many voters the directory should have. Only c.Checkup, which a status from the API port lacks,
// tells whether that is five. Without it, a directory that has five voters is taken to want five.
func (c *Cluster) directoryVoters(wanted int) int {
	switch {
	case c.Checkup != nil && c.Checkup.DirectoryVoters > 0:
		return c.Checkup.DirectoryVoters
	case c.Checkup == nil && len(voters(&c.Directory)) == 5:
		return 5
	}
	return wanted
}

// groupID returns the ID of a shard's group, or that of the directory for directoryGroup.
func groupID(shard int) directory.GroupID { return directory.GroupID(shard + 1) }

// groupsOf collects groups for a finding.
func groupsOf(ids []directory.GroupID) (g groups) {
	for _, id := range ids {
		g.add(int(id) - 1)
	}
	return g
}

package placement

import (
	"cloakroom/cluster/directory"
	"cloakroom/internal/topology"
)

// Topology describes the cluster for [topology.Assess]. leads names the node that leads each group, where known.
func Topology(v *directory.View, health Health, leads map[directory.GroupID]string) *topology.Cluster {
	c := &topology.Cluster{
		Replication:      v.Settings.Replication,
		DirectoryVoters:  Voters(v, directory.DirectoryGroup),
		DefersSecondVote: DefersSecondVote(v),
	}
	nodes := make(map[string]*topology.Node, len(v.Nodes))
	for i := range v.Nodes {
		n := topologyNode(&v.Nodes[i], &health)
		c.Nodes = append(c.Nodes, n)
		nodes[n.Name] = n
	}
	for id := range v.Groups() {
		info, _ := v.Group(id)
		g := topology.Group{ID: id, Leader: leads[id]}
		for i := range info.Replicas {
			r := &info.Replicas[i]
			replica := topology.Replica{ID: r.ID, Node: nodes[r.Node], State: r.State, Lost: v.LogLost(r)}
			g.Replicas = append(g.Replicas, replica)
		}
		for _, r := range info.ReadReplicas {
			g.Readers = append(g.Readers, r.Node)
		}
		c.Groups = append(c.Groups, g)
	}
	return c
}

func topologyNode(info *directory.NodeInfo, health *Health) *topology.Node {
	n := &topology.Node{Name: info.Name, Down: !health.alive(info.Name), Slow: health.Slow[info.Name]}
	switch {
	case info.State == directory.Removed:
		n.State = topology.Removed
	case !info.Active():
		n.State = topology.Joining
	}
	switch {
	case info.Emptying():
		n.Drain = topology.DrainAll
	case info.State == directory.Draining:
		n.Drain = topology.DrainLeaders
	}
	return n
}

package admin

import (
	"slices"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/topology"
	"cloakroom/securemem"
)

type status sysapi.Status[securemem.Status]

// groups returns the status of the Raft groups.
func groups(all *cluster.Status) sysapi.GroupsStatus {
	s := sysapi.GroupsStatus{
		Node: all.Node, ClockSkew: all.ClockSkew, ViewMS: all.View.Valid.Milliseconds(),
		Directory: groupOf(&all.Directory), Shards: make([]sysapi.ShardStatus, len(all.Shards)),
	}
	for i := range all.Shards {
		shard := &all.Shards[i]
		s.Shards[i] = sysapi.ShardStatus{
			Shard: i, GroupStatus: groupOf(&shard.GroupStatus), QueueBytes: shard.QueueBytes,
			LeaseMS: shard.Lease.Valid.Milliseconds(), Leases: shard.Lease.Granted,
			Subjects: shard.Subjects, Erased: shard.Erased,
		}
		for _, r := range shard.ReadReplicas {
			replica := sysapi.ReadReplicaStatus{Node: r.Node, Alive: r.Alive, Leaving: r.State == directory.Leaving}
			s.Shards[i].ReadReplicas = append(s.Shards[i].ReadReplicas, replica)
		}
	}
	return s
}

// nodesOf lists the registered nodes. A node is alive if any of its replicas was heard from recently.
func nodesOf(view *directory.View, all *cluster.Status) []sysapi.NodeStatus {
	alive := map[string]bool{all.Node: true}
	note := func(g *cluster.GroupStatus) {
		for _, m := range g.Members {
			alive[m.Node] = alive[m.Node] || m.Alive
		}
	}
	note(&all.Directory)
	for i := range all.Shards {
		note(&all.Shards[i].GroupStatus)
	}
	list := make([]sysapi.NodeStatus, 0, len(view.Nodes))
	for _, node := range view.Nodes {
		if node.State != directory.Removed {
			list = append(list, sysapi.NodeStatus{Name: node.Name, Address: node.Address, Alive: alive[node.Name]})
		}
	}
	return list
}

func groupOf(s *cluster.GroupStatus) sysapi.GroupStatus {
	g := sysapi.GroupStatus{
		Leader:     s.Leader,
		Role:       string(s.Role),
		Leading:    s.Role == cluster.Leader,
		Majority:   s.Majority,
		Tolerates:  s.Tolerates,
		Members:    make([]sysapi.MemberStatus, len(s.Members)),
		Generation: s.Generation,
		Term:       s.Term,
		Applied:    s.Applied,
		Lag:        s.Lag,
		LogBytes:   s.LogBytes,
		Parked:     s.Parked,
	}
	for i, m := range s.Members {
		g.Members[i] = sysapi.MemberStatus{Node: m.Node, State: string(m.State), Alive: m.Alive, Lost: m.Lost, NotWorking: m.NotWorking}
	}
	return g
}

// setConditions adds each node's self-reported condition. Replicas on a failed disk do not count as alive.
func (s *status) setConditions(conditions map[string]sysapi.Condition) {
	for i := range s.Nodes {
		s.Nodes[i].Condition = conditions[s.Nodes[i].Name]
		if s.Nodes[i].DiskFailed() {
			s.discountReplicas([]string{s.Nodes[i].Name})
		}
	}
}

// markComplete marks the replicas that have caught up, and only have no vote.
func (s *status) markComplete(answers map[string]*cluster.Checkup) {
	mark := func(id directory.GroupID, g *sysapi.GroupStatus) {
		for i, m := range g.Members {
			g.Members[i].Complete = m.State == string(directory.Preparing) && answers[m.Node] != nil && slices.Contains(answers[m.Node].Complete, id)
		}
	}
	mark(directory.DirectoryGroup, &s.Directory)
	for i := range s.Shards {
		mark(directory.ShardGroup(cloakroom.ShardID(i)), &s.Shards[i].GroupStatus)
	}
}

// markReady marks the read replicas that have a lease.
func (s *status) markReady(states map[string]cluster.State) {
	for i := range s.Shards {
		for j := range s.Shards[i].ReadReplicas {
			r := &s.Shards[i].ReadReplicas[j]
			r.Ready = !r.Leaving && slices.Contains(states[r.Node].ReadyReadReplicas, cloakroom.ShardID(i))
		}
	}
}

// markGone marks the named nodes as not alive, and corrects the groups that they belong to.
func (s *status) markGone(gone []string) {
	if len(gone) == 0 {
		return
	}
	for i := range s.Nodes {
		s.Nodes[i].Alive = s.Nodes[i].Alive && !slices.Contains(gone, s.Nodes[i].Name)
	}
	s.discountReplicas(gone)
}

// discountReplicas corrects all groups for the loss of the replicas on some nodes.
func (s *status) discountReplicas(nodes []string) {
	markGoneIn(&s.Directory, nodes)
	for i := range s.Shards {
		markGoneIn(&s.Shards[i].GroupStatus, nodes)
		for j := range s.Shards[i].ReadReplicas {
			r := &s.Shards[i].ReadReplicas[j]
			r.Alive = r.Alive && !slices.Contains(nodes, r.Node)
		}
	}
}

func markGoneIn(g *sysapi.GroupStatus, gone []string) {
	if slices.Contains(gone, g.Leader) {
		g.Leader = ""
	}
	var heard, working topology.Quorum
	for i := range g.Members {
		m := &g.Members[i]
		m.Alive = m.Alive && !slices.Contains(gone, m.Node)
		heard.Add(directory.ReplicaState(m.State), m.Alive)
		working.Add(directory.ReplicaState(m.State), m.Alive && !m.NotWorking)
	}
	g.Majority = heard.Serves(g.Leader != "")
	g.Tolerates = working.Tolerates()
}

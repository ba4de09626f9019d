package network

import (
	"context"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/placement"
	"cloakroom/cluster/replica"
	"cloakroom/internal/topology"
)

// Role is the role of this node's replica in a group.
type Role string

// The roles.
const (
	Absent     Role = "absent"      // this node has no replica, or only a read replica
	CatchingUp Role = "catching-up" // the replica has no vote yet
	Follower   Role = "follower"
	Leader     Role = "leader"
	Parked     Role = "parked" // out of service, to be replaced
)

// GroupStatus is the state of one group, as this node sees it.
type GroupStatus struct {
	replica.Status        // status of the local replica; zero if there is none
	Role           Role   // role of the local replica
	Leader         string // node that leads, "" if unknown
	Members        []MemberStatus
	// ReadReplicas lists a shard's read replicas, which are no Members. If the local replica is one, ReadReplica is
	// set, and Role is Absent.
	ReadReplicas []MemberStatus
	ReadReplica  bool
	// Majority means that a majority of the voters was heard recently. Without one, the group
	// cannot answer.
	Majority bool
	// Tolerates is how many more voters the group can lose before it stops: the number heard
	// recently minus a majority, and at least 0.
	Tolerates int
	// Lag is how many entries the local replica knows committed and has not
	// applied.
	Lag uint64
}

// MemberStatus is one replica of a group.
type MemberStatus struct {
	Node        string
	Incarnation string                 // the node's incarnation when it got the replica
	State       directory.ReplicaState // according to the directory
	Alive       bool                   // the replica's node was heard recently
	Lost        bool                   // see [directory.View.LogLost]
	NotWorking  bool                   // see [Monitor.CheckVoters]

	id string // of the replica
}

// GroupStatus returns the state of a group, and whether the group has a known leader and the local replica has its intended role.
// Without a local replica, s.Leader comes from led, a result of [Monitor.Leaders], because the node that last answered a request
// may no longer lead.
func (mo *Monitor) GroupStatus(g *groups.Group, led map[directory.GroupID]string) (s GroupStatus, ready bool) {
	view := mo.local.Directory()
	info, _ := view.Group(g.ID)
	var quorum topology.Quorum
	here := false
	for i := range info.Replicas {
		r := &info.Replicas[i]
		node, _ := view.Node(r.Node)
		alive := view.LogSurvives(r) && mo.tracker.IsAlive(&node) && !(r.Node == mo.local.Name && g.LogLost.Load())
		s.Members = append(s.Members, MemberStatus{Node: r.Node, Incarnation: r.Incarnation, State: r.State, Alive: alive, Lost: view.LogLost(r), id: r.ID})
		if r.Node == mo.local.Name && r.State != directory.Leaving {
			here = true
		}
		quorum.Add(r.State, alive)
	}
	hasLeader := mo.router.CurrentLeader(g) != ""
	s.Majority = quorum.Serves(hasLeader)
	s.Tolerates = quorum.Tolerates()
	s.Role = Absent
	s.ReadReplicas = mo.readReplicaStatus(view, &info)
	if m := g.Member(); mo.groups.IsReadReplica(g, m) {
		s.ReadReplica = true
		s.Status = m.Replica.Status()
		s.Parked = "" // it is about to be dropped, and nothing depends on it
		s.Leader = g.LastLeader()
	} else if m != nil {
		s.Status = m.Replica.Status()
		s.Role, s.Lag = roleOf(m)
		s.Leader = mo.router.LeaderNode(g, m)
	} else {
		s.Leader = g.LastLeader()
	}
	fit := s.Role == Leader || s.Role == Follower || s.Role == Absent && !here ||
		s.Role == CatchingUp && (quorum.Voters >= view.Settings.Replication || placement.AwaitsThirdNode(view, g.ID)) // a non-voter is then in its final role
	ready = fit && s.Leader != ""
	if s.Role == Absent {
		s.Leader = led[g.ID]
	}
	return s, ready
}

// readReplicaStatus describes the read replicas of a group.
func (mo *Monitor) readReplicaStatus(view *directory.View, info *directory.GroupInfo) (all []MemberStatus) {
	for _, r := range info.ReadReplicas {
		node, _ := view.Node(r.Node)
		alive := view.LogSurvives(&r) && mo.tracker.IsAlive(&node)
		all = append(all, MemberStatus{Node: r.Node, Incarnation: r.Incarnation, State: r.State, Alive: alive})
	}
	return all
}

// LostMajority reports whether g has had no leader for longer than an election takes, and this node hears too few of
// its voters to elect one. A request for g then need not wait.
func (mo *Monitor) LostMajority(g *groups.Group) bool {
	if mo.local.Alone() || !mo.router.Down(g) {
		return false
	}
	status, _ := mo.GroupStatus(g, nil)
	return !status.Majority
}

// CheckVoters asks the voters of g on live nodes whether they work, and takes the others from s.Tolerates. A replica does not work
// while it loads, after it has failed, or if it does not answer in time. Nodes of every release answer this.
func (mo *Monitor) CheckVoters(ctx context.Context, g directory.GroupID, s *GroupStatus) {
	for i := range s.Members {
		if m := &s.Members[i]; m.Alive && m.State == directory.Voter {
			if _, err := mo.router.ProgressOf(ctx, g, &directory.ReplicaInfo{ID: m.id, Node: m.Node}); err != nil {
				m.NotWorking, s.Tolerates = true, max(s.Tolerates-1, 0)
			}
		}
	}
}

// roleOf returns m's role, and the number of committed entries that it has not applied.
func roleOf(m *groups.Member) (Role, uint64) {
	p := m.Replica.Progress()
	lag := p.Commit - min(p.Commit, p.Applied)
	switch {
	case !m.InService():
		return Parked, lag
	case m.Replica.Leads():
		return Leader, 0
	}
	if m.IsVoter() {
		return Follower, lag
	}
	return CatchingUp, lag
}

// Leaders returns the node that leads each group, according to the local replicas, or else to
// the other nodes' recent replies.
func (mo *Monitor) Leaders(view *directory.View) map[directory.GroupID]string {
	known := make(map[directory.GroupID]string)
	for g := range view.Groups() {
		if group := mo.groups.Group(g); group != nil {
			if m := group.Member(); m != nil && m.InService() {
				if node := mo.router.LeaderNode(group, m); node != "" {
					known[g] = node
				}
			}
		}
	}
	mo.tracker.AddLeaders(view, known)
	return known
}

// Topology describes the cluster as this node sees it. It calls no other node.
func (mo *Monitor) Topology(view *directory.View) *topology.Cluster {
	health := placement.Health{Alive: make(map[string]bool), Slow: make(map[string]bool)}
	for i := range view.Nodes {
		n := &view.Nodes[i]
		health.Alive[n.Name] = mo.tracker.IsAlive(n)
		health.Slow[n.Name] = mo.tracker.Slow(n.Name)
	}
	health.Slow[mo.local.Name] = mo.Slow()
	return placement.Topology(view, health, mo.Leaders(view))
}

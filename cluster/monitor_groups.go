package cluster

import (
	"cloakroom/cluster/directory"
	"cloakroom/cluster/replica"
)

// Role is the role of this node's replica in a group.
type Role string

// The roles.
const (
	Absent     Role = "absent"      // this node has no replica
	CatchingUp Role = "catching-up" // it has no vote yet
	Follower   Role = "follower"
	Leader     Role = "leader"
	Parked     Role = "parked" // out of service, to be replaced
)

// GroupStatus is the state of one group, as this node sees it.
type GroupStatus struct {
	replica.Status        // of the local replica; zero if there is none
	Role           Role   // of the local replica
	Leader         string // node that leads, "" if unknown
	Members        []MemberStatus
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
	Alive       bool                   // its node was heard recently
}

// groupStatus returns the state of a group, and whether the group has a known leader and the local
// replica has its intended role. Without a local replica the reported leader comes from led,
// because the node that last answered a request may no longer lead.
func (mo *monitor) groupStatus(g *group, led map[directory.GroupID]string) (s GroupStatus, ready bool) {
	view := mo.Directory()
	info, _ := view.Group(g.id)
	voters, present, here := 0, 0, false
	for i := range info.Replicas {
		r := &info.Replicas[i]
		node, _ := view.Node(r.Node)
		alive := view.LogSurvives(r) && mo.tracker.isAlive(&node) && !(r.Node == mo.cfg.Node && g.logLost.Load())
		s.Members = append(s.Members, MemberStatus{Node: r.Node, Incarnation: r.Incarnation, State: r.State, Alive: alive})
		if r.Node == mo.cfg.Node && r.State != directory.Leaving {
			here = true
		}
		if r.State == directory.Preparing {
			continue
		}
		voters++ // a leaving voter counts until it is dropped
		if alive && r.State == directory.Voter {
			present++
		}
	}
	s.Majority, s.Tolerates = present >= voters/2+1, max(0, present-(voters/2+1))
	s.Role = Absent
	if m := g.member.Load(); m != nil {
		s.Status = m.replica.Status()
		s.Role, s.Lag = roleOf(m)
		s.Leader = mo.router.leaderNode(g, m)
	} else if hint := g.lastLeader.Load(); hint != nil {
		s.Leader = *hint
	}
	fit := s.Role == Leader || s.Role == Follower || s.Role == Absent && !here ||
		s.Role == CatchingUp && voters >= view.Settings.Replication // the group has enough voters, so a non-voter is in its final role
	ready = fit && s.Leader != ""
	if s.Role == Absent {
		s.Leader = led[g.id]
	}
	return s, ready
}

// roleOf returns m's role, and the number of committed entries that it has not applied.
func roleOf(m *member) (Role, uint64) {
	p := m.replica.Progress()
	lag := p.Commit - min(p.Commit, p.Applied)
	switch {
	case !m.inService():
		return Parked, lag
	case m.replica.Leads():
		return Leader, 0
	}
	if m.isVoter() {
		return Follower, lag
	}
	return CatchingUp, lag
}

// Leaders returns the node that leads each group, as far as this node knows.
func (mo *monitor) Leaders() map[directory.GroupID]string { return mo.leaders(mo.Directory()) }

// leaders returns the node that leads each group, according to the local replicas, or else to
// the other nodes' recent replies.
func (mo *monitor) leaders(view *directory.View) map[directory.GroupID]string {
	known := make(map[directory.GroupID]string)
	for g := range view.Groups() {
		if group := mo.group(g); group != nil {
			if m := group.member.Load(); m != nil && m.inService() {
				if node := mo.router.leaderNode(group, m); node != "" {
					known[g] = node
				}
			}
		}
	}
	mo.tracker.addLeaders(view, known)
	return known
}

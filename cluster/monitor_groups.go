package cluster

import (
	"cloakroom/cluster/directory"
	"cloakroom/cluster/replica"
)

// Role is what this node's replica of a group is.
type Role string

// The roles.
const (
	Absent     Role = "absent"      // none lives here
	CatchingUp Role = "catching-up" // it has no vote yet
	Follower   Role = "follower"
	Leader     Role = "leader"
	Parked     Role = "parked" // out of service, to be replaced
)

// GroupStatus is where one group stands, as seen from this node.
type GroupStatus struct {
	replica.Status        // of the local replica; zero if there is none
	Role           Role   // of the local replica
	Leader         string // node that leads, "" if unknown
	Members        []MemberStatus
	// Majority: of the voters, enough to go on were heard lately. Without, the
	// group answers nothing.
	Majority bool
	// Tolerates is how many more of the voters may be lost before the group
	// stops: those heard lately less a majority, never below 0.
	Tolerates int
	// Lag is how many entries the local replica knows committed and has not
	// applied.
	Lag uint64
}

// MemberStatus is one replica of a group.
type MemberStatus struct {
	Node  string
	Life  string                 // of the node, when it took the replica
	State directory.ReplicaState // what the directory says
	Alive bool                   // its node was heard lately
}

// groupStatus returns where a group stands, and whether this node's part in it
// is in order. Where no replica is here, led says who leads: whom requests went
// to last may lead no more.
func (mo *monitor) groupStatus(g *group, led map[directory.GroupID]string) (s GroupStatus, ready bool) {
	view := mo.Directory()
	info, _ := view.Group(g.id)
	voters, present, here := 0, 0, false
	for i := range info.Replicas {
		r := &info.Replicas[i]
		node, _ := view.Node(r.Node)
		alive := view.Lives(r) && mo.tracker.isAlive(&node) && !(r.Node == mo.cfg.Node && g.logLost.Load())
		s.Members = append(s.Members, MemberStatus{Node: r.Node, Life: r.Life, State: r.State, Alive: alive})
		if r.Node == mo.cfg.Node && r.State != directory.Leaving {
			here = true
		}
		if r.State == directory.Preparing {
			continue
		}
		voters++ // one that leaves counts until it is gone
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
		s.Role == CatchingUp && voters >= view.Settings.Replication // a learner has nothing to wait for
	ready = fit && s.Leader != ""
	if s.Role == Absent {
		s.Leader = led[g.id]
	}
	return s, ready
}

// roleOf returns what m is in its group, and how far it is behind.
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

// Leaders returns the node that leads each group, as far as is known here.
func (mo *monitor) Leaders() map[directory.GroupID]string { return mo.leaders(mo.Directory()) }

// leaders returns the node that leads each group, as far as is known here: what
// the nodes said of themselves lately, and what the replicas here know.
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

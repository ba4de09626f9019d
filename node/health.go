package node

import (
	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/placement"
	"cloakroom/internal/problem"
)

// Health holds the facts that a program needs to stop and start several nodes safely.
type Health struct {
	Ready  bool   // the node answers
	Life   string // identifies the incarnation; new at every start
	Groups []GroupHealth
}

// GroupHealth is one Raft group as this node sees it.
type GroupHealth struct {
	Name       string  // "directory", "shard 3"
	Leads      bool    // this node is the leader
	CatchingUp bool    // the replica here has no vote yet
	Settled    bool    // the group has a leader and the wanted number of voters
	Tolerates  int     // further nodes that the group can lose
	Quorum     int     // voters that make a majority
	Voters     []Voter // all voters, including silent ones
}

// Voter names a node that holds a voting replica, and the node's incarnation.
type Voter struct{ Node, Life string }

// Health returns the health of the node and its groups.
func (n *Node) Health() Health {
	all, view := n.cluster.Status(), n.cluster.Directory()
	add := func(h *Health, g directory.GroupID, s *cluster.GroupStatus, want int) {
		if placement.AwaitsThirdNode(view, g) && len(s.Members) > 1 {
			want = 1
		}
		h.Groups = append(h.Groups, groupHealth(g.String(), s, want))
	}
	h := Health{Ready: n.ready.Load() && all.Ready, Life: all.Incarnation}
	add(&h, directory.DirectoryGroup, &all.Directory, directoryVoters(view, &all.Directory))
	for i := range all.Shards {
		add(&h, directory.ShardGroup(cloakroom.ShardID(i)), &all.Shards[i].GroupStatus, view.Wanted())
	}
	return h
}

// directoryVoters returns how many voters the directory should have now. In a directory of five voters, dead
// nodes that have lost their vote do not count.
func directoryVoters(view *directory.View, s *cluster.GroupStatus) int {
	candidates := 0
	for _, m := range s.Members {
		if m.Alive || m.State == directory.Voter {
			candidates++
		}
	}
	return max(view.Wanted(), min(placement.Voters(view, directory.DirectoryGroup), candidates))
}

func groupHealth(name string, s *cluster.GroupStatus, want int) GroupHealth {
	g := GroupHealth{Name: name, Leads: s.Role == cluster.Leader, CatchingUp: s.Role == cluster.CatchingUp, Tolerates: s.Tolerates}
	voters, leaving := 0, 0
	for _, m := range s.Members {
		switch m.State {
		case directory.Leaving:
			leaving++
		case directory.Voter:
			voters++
			g.Voters = append(g.Voters, Voter{m.Node, m.Incarnation})
		}
	}
	g.Quorum = (voters+leaving)/2 + 1 // a replica that is leaving still counts towards the quorum
	g.Settled = s.Leader != "" && voters == want && leaving == 0
	return g
}

// errNoShard is the reason for not being ready when no shard has a majority.
var errNoShard = cloakroom.Because(cloakroom.ErrUnavailable, "no shard has a majority")

// CheckReady returns nil if the node can answer requests about subjects, and otherwise the reason.
// /readyz reports the same.
func (n *Node) CheckReady() error {
	if !n.ready.Load() {
		if err := n.Stage().Err(); err != nil {
			return err
		}
		return cloakroom.ErrStarting // the node is shutting down
	}
	if n.retirement.ended.Load() || n.audit.Ended() {
		return cloakroom.ErrStarting // the node is leaving
	}
	if n.audit.Denies() {
		return cloakroom.ErrAuditUnavailable
	}
	if n.cluster.Stale(n.cluster.LeasedView(), 0) {
		return cloakroom.ErrDirectoryStale
	}
	if !n.cluster.CanServe() {
		return errNoShard
	}
	return nil
}

// refusal returns the problem type of CheckReady's error, or "" if the node is ready.
func (n *Node) refusal() string {
	if err := n.CheckReady(); err != nil {
		return problem.Operator.Of(err).Name
	}
	return ""
}

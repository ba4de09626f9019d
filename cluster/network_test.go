package cluster

import (
	"testing"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/peer"
)

// An ended incarnation is refused, even by nodes that learned of it when they joined.
func TestAnEndedIncarnationIsNotAdmitted(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 3, 1, nil)
		old := h.node("n1").Incarnation()
		h.kill("n1")
		h.start("n1")
		h.awaitTolerance(1)
		for _, name := range []string{"n2", "n3"} {
			if err := h.node(name).net.Admit("n1", old); err == nil {
				t.Errorf("%s admits a life of n1 that is over", name)
			}
			if err := h.node(name).net.Admit("n1", h.node("n1").Incarnation()); err != nil {
				t.Errorf("%s does not admit n1: %v", name, err)
			}
		}
	})
}

// A node sends raft messages for a replica that the directory does not list on that node. They must be ignored, because a higher term
// in them would depose any leader.
func TestRaftConnectionsFromAnUnlistedReplicaAreRefused(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 3, 1, nil)
		n1, n2 := h.node("n1"), h.node("n2")
		victim := n1.groups.Group(1).Member()
		mine := n2.groups.Group(1).Member().Self
		elsewhere := h.node("n3").groups.Group(1).Member().Self
		for id, heard := range map[string]bool{"r-nobody": false, elsewhere.ID: false, n2.groups.Dir.Member().Self.ID: false, mine.ID: true} {
			if err := n1.net.AdmitReplica(directory.ShardGroup(0), peer.Peer{Node: "n2", Incarnation: n2.Incarnation()}, id); (err == nil) != heard {
				t.Errorf("%s on n2: %v", id, err)
			}
		}
		stream, err := n2.net.Stream(peer.StreamConfig{Group: 1, Generation: 1, Replica: "r-nobody", Address: "at-nobody",
			Locate: func(addr string) (string, string, string, bool) { return n2.net.Locate(1, addr) }})
		if err != nil {
			t.Fatal(err)
		}
		defer stream.Close()
		if conn, err := stream.Dial(victim.Self.Addr, time.Second); err == nil {
			conn.Close()
			t.Error("a replica that the directory does not know was let in")
		}
	})
}

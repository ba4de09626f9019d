package cluster

import (
	"fmt"
	"strings"
	"testing"

	"cloakroom/cluster/directory"
)

// withSmallGroups founds a cluster at the last level that allows only 16 nodes.
func withSmallGroups(_ string, cfg *nodeConfig) { cfg.Settings.Level = 7 }

// fillDirectory registers nodes that never run, each with a replica of the directory, until it has 16.
func fillDirectory(h *testCluster) {
	n1 := h.node("n1")
	for i := len(n1.Directory().Nodes) + 1; i <= 16; i++ {
		node := directory.NodeInfo{Name: fmt.Sprint("n", i), Incarnation: fmt.Sprintf("%032x", i), Address: "127.0.0.1:1"}
		h.order("n1", &directory.Command{PutNode: &directory.PutNode{Node: node, Level: n1.Directory().Settings.Level}})
		replica := directory.ReplicaInfo{
			ID: "r-" + node.Name, Address: "at-" + node.Name, Node: node.Name, Incarnation: node.Incarnation, State: directory.Preparing,
		}
		add := &directory.AddReplica{Group: directory.DirectoryGroup, Seen: n1.Directory().Epoch, Replica: replica}
		h.order("n1", &directory.Command{AddReplica: add})
	}
}

// Its incarnation was registered before its replica was refused, and then kept the level from being raised.
func TestANodeThatTheDirectoryHasNoRoomForIsNotRegistered(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 1, 1, withSmallGroups)
		fillDirectory(h)
		const want = "the cluster has 16 nodes, the most that level 7 allows"
		if _, err := h.open("n17"); err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("got %v, want %q", err, want)
		}
		if _, registered := h.node("n1").Directory().Node("n17"); registered {
			t.Error("the node is registered")
		}
	})
}

// The replica that a node leaves behind does not count against it.
func TestTheSixteenthNodeCanRestartWithoutItsLog(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 1, 1, withSmallGroups)
		h.enterAll("n2")
		fillDirectory(h)
		h.kill("n2")
		h.enterAll("n2")
	})
}

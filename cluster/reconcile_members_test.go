package cluster

import (
	"testing"
	"time"

	"cloakroom/cluster/directory"
)

// One of three voters was marked as leaving while it was cut off, and has returned. Another voter is dead. Removing the first would
// leave two voters, one of them dead, so the removal could never be committed.
func TestALeavingVoterIsNotRemovedIfTheQuorumNeedsIt(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 3, 1, nil)
		leader, others := h.leaderOf(0)
		n := h.node(leader)
		var back string
		for _, r := range n.Directory().Shards[0].Replicas {
			if r.Node == others[0] {
				back = r.ID
			}
		}
		h.kill(others[1])
		h.order(leader, &directory.Command{SetReplica: &directory.SetReplica{Group: 1, ID: back, State: directory.Leaving}})
		for serial := range uint64(10) {
			<-time.After(time.Second) // in the bubble
			if err := n.depositWithRetry(t.Context(), 0, serial, "written"); err != nil {
				t.Fatalf("after %d s: %v", serial, err)
			}
		}
		h.start(others[1])
		h.awaitTolerance(1)
	})
}

package cluster

import (
	"testing"
	"time"

	"cloakroom/cluster/directory"
)

// A view shows no move between two of them, nor before the first.
func TestEveryNodeKnowsThatARebalancingIsNotOver(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 4, 4, func(_ string, cfg *nodeConfig) { cfg.rewire = nil })
		h.awaitBalance(h.names()...)
		h.drain("n4", false)
		h.await("n4 is empty", func() (bool, string) { return h.node("n1").Directory().Holds("n4") == 0, "" })
		if h.node("n2").Rebalancing(t.Context()) {
			t.Error("nothing can move to a draining node")
		}

		h.order("n2", &directory.Command{DrainNode: &directory.DrainNode{Name: "n4", Cancel: true}})
		for step := 0; h.node(h.names()[step%4]).Rebalancing(t.Context()); step++ {
			if step > 5000 {
				t.Fatal("the rebalancing does not end")
			}
			advance(time.Millisecond)
		}
		advance(time.Millisecond) // for the view of n1
		if placed, why := h.placed(h.names()); !placed {
			t.Errorf("the rebalancing is said to be over, with %s", why)
		}
	})
}

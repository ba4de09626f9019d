package cluster

import (
	"fmt"
	"testing"
	"time"
)

// Nodes also learn through gossip which nodes are alive, and that nobody hears a dead node any more.
func TestGossipReportsLiveNodes(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		t.Cleanup(func() { <-time.After(time.Minute) }) // memberlist does not wait for its last probes
		h := newTestCluster(t, 3, 2, func(_ string, cfg *nodeConfig) { cfg.Network.Gossip = true })
		hears := func(node string, want int) {
			t.Helper()
			h.await(fmt.Sprintf("%s hears of %d others", node, want), func() (bool, string) {
				got := h.node(node).Traffic().GossipAlive
				return got == want, fmt.Sprint(got)
			})
		}
		for _, node := range h.names() {
			hears(node, 2)
		}
		a := h.node("n1")
		b, _ := a.Directory().Node("n2")
		if !a.net.AliveByGossip(&b) {
			t.Error("n2 is not spoken of")
		}
		other := b
		if other.Incarnation = a.Incarnation(); a.net.AliveByGossip(&other) {
			t.Error("another life of n2 is spoken of")
		}
		if got, less := a.net.DeadAfterTicks(&b, 10), a.net.DeadAfterTicks(&other, 10); got != 30 || less != 10 {
			t.Errorf("one that others hear is waited for %d ticks, another %d", got, less)
		}

		h.kill("n3")
		hears("n1", 1)
		hears("n2", 1)
		h.start("n3")
		hears("n1", 2)
		hears("n3", 2)
	})
}

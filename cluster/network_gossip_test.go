package cluster

import (
	"fmt"
	"testing"
	"time"

	"cloakroom/cluster/gossip"
)

// Nodes hear of each other through the gossip, too, and of one that died that
// nobody hears it any more.
func TestNodesSpeakOfEachOther(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		t.Cleanup(func() { <-time.After(time.Minute) }) // memberlist does not wait for its last probes
		h := newHouse(t, 3, 2, func(_ string, cfg *Config) { cfg.Network.Gossip = true })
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
		if !a.net.aliveByGossip(&b) {
			t.Error("n2 is not spoken of")
		}
		other := b
		if other.Incarnation = a.life; a.net.aliveByGossip(&other) {
			t.Error("another life of n2 is spoken of")
		}
		if got, less := a.net.deadAfterTicks(&b, 10), a.net.deadAfterTicks(&other, 10); got != 10*gossipGraceFactor || less != 10 {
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

// An answer to a ping counts as heard, if it is of the registered life.
func TestAnswersInTheGossipAreHeard(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newHouse(t, 2, 1, nil)
		a := h.node("n1")
		b, _ := a.Directory().Node("n2")
		silent := func() {
			a.tracker.mu.Lock()
			defer a.tracker.mu.Unlock()
			a.tracker.nodes["n2"] = &peerState{life: b.Incarnation, lastHeard: a.tickCount.Load() + 100}
		}
		heard := func() bool {
			a.tracker.mu.Lock()
			defer a.tracker.mu.Unlock()
			return a.tracker.nodes["n2"].lastHeard <= a.tickCount.Load()
		}
		silent() // as if heard in a hundred ticks: nobody asks until then
		a.recordGossip(gossip.Member{Node: "n2", Incarnation: a.life})
		a.recordGossip(gossip.Member{Node: "nobody", Incarnation: b.Incarnation})
		if heard() {
			t.Error("another life was heard")
		}
		a.recordGossip(gossip.Member{Node: "n2", Incarnation: b.Incarnation})
		if !heard() {
			t.Error("the registered life was not heard")
		}
	})
}

package cluster

import (
	"sync/atomic"
	"testing"
	"time"
)

// At level 0, nodes do not report nearly full disks. If all disks are nearly full, the directory's leader must keep its leadership,
// because a transfer would not help.
func TestFullDisksAtLevelZeroKeepTheLead(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h, fsys := newLimitedCluster(t, 3, 1)
		fsys.free.Store(100 << 20)
		leader := func() string {
			for _, name := range h.names() {
				if m, _ := h.node(name).groups.Dir.Lead(); m != nil {
					return name
				}
			}
			return ""
		}
		<-time.After(5 * time.Second) // in the bubble
		changes, before := 0, leader()
		for range 600 {
			<-time.After(100 * time.Millisecond)
			if now := leader(); now != "" && now != before {
				before = now
				changes++
			}
		}
		if changes > 2 {
			t.Errorf("the lead of the directory changed %d times in a minute", changes)
		}
	})
}

// The balancer offered a group to the same node in every tick, although that node was slow and never got it.
func TestADrainMovesLeadersPastASlowNode(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		disks := newCrashDisks(t)
		var slow atomic.Bool
		h := newTestCluster(t, 3, 2, func(name string, cfg *nodeConfig) {
			disks.change(name, cfg)
			cfg.rewire = nil // with balancing
			cfg.Disk.Check = func() error {
				if name == "n2" && slow.Load() {
					<-time.After(time.Second / 2)
				}
				return nil
			}
		})
		h.awaitBalance(h.names()...)
		slow.Store(true)
		advance(10 * time.Second)
		if err := h.node("n1").Drain(t.Context(), "n1", true, false); err != nil {
			t.Fatal(err)
		}
		advance(5 * time.Second)
		if led := h.node("n3").groups.LedGroupIDs(); len(led) != 3 {
			t.Errorf("n3 leads only the groups %v", led)
		}
	})
}

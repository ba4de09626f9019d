package cluster

import (
	"testing"
	"time"
)

// If all disks are nearly full, the directory's leader must keep its leadership,
// because a transfer would not help.
func TestTheDirectoryLeaderStaysIfAllDisksAreNearlyFull(t *testing.T) {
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

package cluster

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"cloakroom/cluster/disk/disktest"
	"cloakroom/cluster/internal/network"
)

func (h *testCluster) awaitCatchUp(name string) {
	h.await(name+" has caught up", func() (bool, string) {
		reason := h.node(name).Lags(h.t.Context())
		return reason == "", reason
	})
}

// Without logs on disk, a restarted node serves before it has a replica.
func TestAnotherNodeCanStopOnceARestartedNodeHasCaughtUp(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 3, 2, nil)
		h.awaitTolerance(1)
		h.kill("n3")
		n := h.start("n3")
		h.awaitCatchUp("n3")
		if safe, why := n.CanStop("n2"); !safe {
			t.Errorf("n3 has caught up, and n2 is still needed: %q", why)
		}
	})
}

func TestANodeLagsByItsOwnReplicasOnly(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCrashDisks(t)
		h := newTestCluster(t, 3, 1, c.change)
		c.settle(h)
		leader, others := h.leaderOf(0)
		slow := others[0]
		c.disks[slow].Before(func(op disktest.Op) error {
			if op.Kind == disktest.Write && strings.HasPrefix(op.Path, "/shards/") {
				return syscall.ENOSPC
			}
			return nil
		})
		for serial := range uint64(2 * network.MaxLag) {
			if err := h.node(leader).depositWithRetry(t.Context(), 0, serial, "written"); err != nil {
				t.Fatal(err)
			}
		}
		if got := h.node(slow).Lags(t.Context()); !strings.Contains(got, "behind") {
			t.Errorf("with a full disk: got %q", got)
		}
		h.awaitCatchUp(others[1])
		c.disks[slow].Before(nil)
		h.kill(others[1])
		advance(5 * time.Second)
		h.awaitCatchUp(slow)
	})
}

// Only three nodes ever vote in the directory.
func TestAFourthNodeCatchesUp(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 4, 1, nil)
		h.awaitTolerance(1)
		for _, name := range []string{"n1", "n2", "n3", "n4"} {
			h.awaitCatchUp(name)
		}
	})
}

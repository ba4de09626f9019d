package cluster

import (
	"errors"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/network"
)

// Each update used to count as growth of every follower's memory, until that follower answered again.
func TestUpdatesDoNotFillTheMemoryOfAFollower(t *testing.T) {
	if testing.Short() {
		t.Skip("long: writes 35 MiB to each of three clusters")
	}
	for name, fault := range map[string]func(w *recoveryCluster, node string){
		"that answers":    func(*recoveryCluster, string) {},
		"that is dead":    func(w *recoveryCluster, node string) { w.kill(node) },
		"that is cut off": func(w *recoveryCluster, node string) { w.cutOff(node) },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				w := newRecoveryCluster(t, "none")
				leader, others := w.leaderOf(0)
				fault(w, others[0])
				value := strings.Repeat("x", 60<<10)
				for i := range 600 { // more than the 32 MiB of a node
					if err := w.node(leader).depositWithRetry(t.Context(), 0, 100, value); err != nil {
						t.Fatalf("update %d: %v", i, err)
					}
				}
			})
		})
	}
}

func TestAFullFollowerStopsDepositsOnlyWhileItServes(t *testing.T) {
	for name, fault := range map[string]func(w *recoveryCluster, node string){
		"dead":    func(w *recoveryCluster, node string) { w.kill(node) },
		"cut off": func(w *recoveryCluster, node string) { w.cutOff(node) },
		"parked":  func(w *recoveryCluster, node string) { w.node(node).groups.StopMember(w.node(node).groups.Group(1)) },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				w := newRecoveryCluster(t, "continuous")
				leader, others := w.leaderOf(0)
				small, change := others[0], w.change
				w.change = func(name string, cfg *nodeConfig) {
					change(name, cfg)
					cfg.RecordMemory = func() (free, limit int64) { return 1 << 20, 32 << 20 }
				}
				w.kill(small) // its replica outlives the restart
				w.start(small)
				w.await("a deposit is refused", func() (bool, string) {
					return errors.Is(w.node(others[1]).deposit(t.Context(), 0, 100, "refused"), cloakroom.ErrMemoryFull), "it was taken"
				})
				if err := w.node(leader).MemoryRefusal(); err == nil || !strings.Contains(err.Error(), "on "+small) {
					t.Errorf("the leader reports %v, want the name of %s", err, small)
				}
				if w.node(others[1]).MemoryRefusal() == nil {
					t.Error("the node that was called reports no refusal")
				}

				fault(w, small)
				advance(4 * time.Second)
				w.must(w.node(leader).depositWithRetry(t.Context(), 0, 100, "taken"))
				advance(network.RefusalTicks * local.TickInterval)
				if err := w.node(leader).MemoryRefusal(); err != nil {
					t.Errorf("the leader still reports %v", err)
				}
			})
		})
	}
}

package cluster

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/reconcile"
	"cloakroom/cluster/internal/replicas"
)

// failingState is a state that fails on demand, after a while of work on an entry.
type failingState struct {
	replicas.SeedableMachine
	fails *atomic.Pointer[error]
}

func (m failingState) Apply(index uint64, batch []byte, results []command.Result) ([]command.Result, error) {
	if err := m.fails.Load(); err != nil {
		advance(2 * time.Second)
		return nil, *err
	}
	return m.SeedableMachine.Apply(index, batch, results)
}

// Such a replica used to look healthy between its failures, so the group's other nodes were reported as safe to stop.
func TestACrashLoopingReplicaDoesNotCountAsHealthy(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestAFailedReplicaIsRebuilt")
	}
	t.Parallel()
	for _, mode := range []string{directory.Continuous, "none"} {
		t.Run(mode, func(t *testing.T) { inBubble(t, func(t *testing.T) { failInALoop(t, mode) }) })
	}
}

func failInALoop(t *testing.T, mode string) {
	var fails atomic.Pointer[error]
	cellar := newCrashDisks(t)
	h := newTestCluster(t, 3, 1, func(name string, cfg *nodeConfig) {
		cellar.change(name, cfg)
		cfg.Settings.RecoveryMode = mode
		if sound := cfg.Machine; name == "n3" {
			cfg.Machine = func(id cloakroom.ShardID) (Machine, error) {
				m, err := sound(id)
				if err != nil {
					return nil, err
				}
				return failingState{m.(replicas.SeedableMachine), &fails}, nil
			}
		}
	})
	n1, n3 := h.node("n1"), h.node("n3")
	safe := func(at *testNode, node string) bool {
		enough, _ := at.CanStop(node)
		return enough && len(at.Lagging(t.Context(), node)) == 0
	}
	full, other := cloakroom.ErrMemoryFull, errors.New("another fault")
	fails.Store(&full)
	if err := n1.depositWithRetry(t.Context(), 0, 1, "written"); err != nil {
		t.Fatal(err)
	}
	h.await("the replica fails", func() (bool, string) { return len(n3.OwnState().Warnings) > 0, "it serves" })
	for range 40 {
		advance(500 * time.Millisecond)
		if safe(n1, "n2") || safe(n3, "n2") {
			t.Fatal("n2 is safe to stop")
		}
		if told := n1.States(t.Context())["n3"].Warnings; len(told) != 1 || !strings.Contains(told[0].Action, "memory.limit") {
			t.Fatalf("n3 warns of %v", told)
		}
	}
	if !safe(n1, "n3") {
		t.Error("n3 cannot be stopped for its repair")
	}
	fails.Store(&other)
	n3.follow(h, "repair that; the node then starts the replica again", func() { fails.Store(nil) })
	if !safe(n1, "n2") {
		t.Error("n2 is not safe to stop after the repair")
	}
}

// follow checks that the node gives that advice, and has no warning left a little over a minute after remedy has run.
func (n *testNode) follow(h *testCluster, advice string, remedy func()) {
	h.t.Helper()
	advance((reconcile.MaxBackoffTicks + 10) * local.TickInterval)
	if told := n.OwnState().Warnings; len(told) != 1 || !strings.Contains(told[0].Action, advice) {
		h.t.Fatalf("got %v, want %q", told, advice)
	}
	remedy()
	advance((reconcile.MaxBackoffTicks + 10) * local.TickInterval)
	if told := n.OwnState().Warnings; len(told) > 0 {
		h.t.Fatalf("it has not helped: %v", told)
	}
}

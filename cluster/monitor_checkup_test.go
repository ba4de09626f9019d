package cluster

import (
	"log/slog"
	"testing"
	"time"
)

// A checkup asks now, so it sees what the tracker learns only seconds later.
func TestACheckupSeesNodesStopAndDie(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 3, 1, func(name string, cfg *nodeConfig) {
			cfg.Refusal = func() string { return "refusal of " + name }
			cfg.Settings.HandoverSec = 20
		})
		h.awaitTolerance(1)
		advance(2 * time.Second)
		n1 := h.node("n1")
		if got := n1.Checkups(t.Context())["n2"]; got == nil || got.Refusal != "refusal of n2" || got.Behind > 0 || len(got.Unheard) > 0 {
			t.Errorf("a sound node: %+v", got)
		}

		h.node("n3").Leave()
		if got := n1.Checkups(t.Context())["n3"]; got == nil || got.Behind != 2 {
			t.Errorf("a node that is stopping: %+v", got)
		}
		if len(n1.Lagging(t.Context(), "n2")) == 0 {
			t.Error("n2 is safe to stop while n3 is stopping")
		}
		h.end("n3", (*Cluster).Close)
		advance(5 * time.Second)
		if got := n1.Checkups(t.Context())["n2"]; got == nil || len(got.Unheard) != 1 {
			t.Errorf("a node that misses another: %+v", got)
		}

		h.kill("n2")
		if got := n1.Checkups(t.Context()); len(got) != 1 {
			t.Errorf("%d nodes answer, want 1", len(got))
		}
		if n1.ExpectedBack("n2") || !n1.ExpectedBack("n3") {
			t.Error("only the node that stopped in order is expected back")
		}
		advance(10 * time.Second)
		if n1.ExpectedBack("n3") {
			t.Error("n3 is still expected back after half the handover window")
		}
	})
}

// Replicas move when a fourth node joins, and when a reboot outlasts cluster.dead_after.
func TestMovedReplicasCauseNoWarning(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		disks, warnings := newCrashDisks(t), &journal{}
		h := newTestCluster(t, 3, 2, func(name string, cfg *nodeConfig) {
			disks.change(name, cfg)
			cfg.rewire, cfg.Settings.DeadAfterSec = nil, 3
			cfg.Logger = slog.New(slog.NewTextHandler(warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
		})
		disks.settle(h)
		h.startAll("n4")
		h.awaitBalance("n1", "n2", "n3", "n4")
		h.end("n2", (*Cluster).Close)
		h.await("n2 is replaced", func() (bool, string) { return h.node("n1").Directory().Holds("n2") == 0, "it holds replicas" })
		h.startAll("n2")
		h.awaitBalance("n1", "n2", "n3", "n4")
		if got := warnings.String(); got != "" {
			t.Errorf("the nodes warn:\n%s", got)
		}
	})
}

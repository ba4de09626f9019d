package cluster

import (
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk/disktest"
	"cloakroom/internal/feature"
)

// enterAll brings nodes as far as a start does below the floor: their directory runs, and their shards do not.
func (h *testCluster) enterAll(names ...string) {
	h.t.Helper()
	var entered sync.WaitGroup
	for _, name := range names {
		entered.Go(func() {
			n, err := h.open(name)
			if err != nil {
				h.t.Errorf("enter %s: %v", name, err)
				return
			}
			h.mu.Lock()
			defer h.mu.Unlock()
			h.nodes[name] = n
		})
	}
	entered.Wait()
	if h.t.Failed() {
		h.t.FailNow()
	}
}

// A new program may lead the directory for a moment beside old members, which place replicas by other rules.
func TestBelowTheFloorTheDirectoryStaysAsItIsUntilTheRaise(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCrashDisks(t)
		h := newTestCluster(t, 1, 1, func(name string, cfg *nodeConfig) {
			c.change(name, cfg)
			cfg.Settings.Level = feature.Floor - 1
		})
		h.enterAll("n2", "n3")
		n1 := h.node("n1")
		before := n1.Directory().Epoch
		advance(2 * time.Minute)
		if view := n1.Directory(); view.Epoch != before || view.Voters(directory.DirectoryGroup) != 1 {
			t.Fatalf("the directory has changed since epoch %d: %+v", before, view)
		}

		if err := n1.RaiseLevel(t.Context(), feature.Floor); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"n2", "n3"} {
			if err := h.node(name).Start(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		h.awaitTolerance(1)
	})
}

// The raise from level 0 signs the directory's logs. All nodes lose power at some disk operation of it. They restart at the
// old or the new level, and raising it again works.
func TestTheClusterSurvivesAPowerCutWhileTheLevelIsRaised(t *testing.T) {
	atMoments(t, 50, func(t *testing.T, at int64, rng *rand.Rand) {
		c := newCrashDisks(t)
		h := newTestCluster(t, 1, 1, func(name string, cfg *nodeConfig) {
			c.directoryOnly(name, cfg) // without a key, so the logs are not signed
			cfg.Settings.Level = 0
		})
		h.enterAll("n2", "n3")
		c.settle(h)
		h.node("n1").addDomain(t, "research")
		h.closeAll()
		h.change = c.change
		h.enterAll("n1", "n2", "n3")

		come := instant(c.disks["n2"], at, func(disktest.Op) bool { return true })
		raised := make(chan error, 1)
		n1 := h.node("n1")
		go func() { raised <- n1.RaiseLevel(t.Context(), feature.Floor) }() // ends with the node
		h.awaitMoment(come)
		c.cut(h, rng.IntN)
		t.Logf("raising the level: %v", <-raised)

		h.enterAll("n1", "n2", "n3")
		if !h.node("n2").hasDomain("research") {
			t.Error("the directory forgot")
		}
		h.await("the level is raised", func() (bool, string) {
			if err := h.node("n1").RaiseLevel(t.Context(), feature.Floor); err != nil {
				return false, err.Error()
			}
			return h.node("n3").Directory().Features().Supported(), "n3 lacks it"
		})
	})
}

package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom/cluster/disk/disktest"
)

// instant returns a channel that is closed at the disk's nth operation that matches which. Reads do not count.
func instant(fsys *disktest.FS, n int64, which func(disktest.Op) bool) <-chan struct{} {
	come := make(chan struct{})
	var seen atomic.Int64
	fsys.Before(func(op disktest.Op) error {
		if op.Kind != disktest.Read && which(op) && seen.Add(1) == n {
			close(come)
		}
		return nil
	})
	return come
}

// awaitMoment waits for a channel of instant, and fails the test after 30 seconds.
func (h *testCluster) awaitMoment(come <-chan struct{}) {
	h.t.Helper()
	select {
	case <-come:
	case <-time.After(30 * time.Second): // in the bubble
		h.t.Error("the disk had too few operations, so the fault never came")
	}
}

// wants checks that the node returns every acknowledged value.
func (h *testCluster) wants(at string, said map[uint64]string) {
	h.t.Helper()
	for serial, value := range said {
		if got, err := h.node(at).readLinearizable(h.t.Context(), 0, serial); err != nil || got != value {
			h.t.Fatalf("of %d acknowledged, %d reads %.20q (%v)", len(said), serial, got, err)
		}
	}
}

// atMoments runs a test at one randomly chosen disk operation, or at as many as MOMENTS says.
func atMoments(t *testing.T, most int, test func(t *testing.T, at int64, rng *rand.Rand)) {
	seed, times := rand.Uint64(), 1
	if n, err := strconv.Atoi(os.Getenv("MOMENTS")); err == nil {
		times = n
	}
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 1))
	for range times {
		at, draw := 1+rng.Int64N(int64(most)), rand.New(rand.NewPCG(seed, rng.Uint64()))
		t.Run(fmt.Sprint("operation ", at), func(t *testing.T) {
			inBubble(t, func(t *testing.T) { test(t, at, draw) })
		})
	}
}

// All nodes lose power at some disk operation while the log is compacted for a snapshot.
func TestAPowerCutDuringASnapshotLosesNobody(t *testing.T) {
	atMoments(t, 80, func(t *testing.T, at int64, rng *rand.Rand) {
		c := newCrashDisks(t)
		h := newTestCluster(t, 1, 1, c.fixedLogs)
		c.settle(h)
		var began atomic.Bool
		come := instant(c.disks["n1"], at, func(op disktest.Op) bool {
			if strings.Contains(op.Path, ".snap") {
				began.Store(true)
			}
			return began.Load()
		})
		said := map[uint64]string{}
		cut := false
		for serial := uint64(0); !cut && serial < 120; serial++ {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if value := fmt.Sprint(serial, strings.Repeat("x", 16<<10)); h.node("n1").deposit(ctx, 0, serial, value) == nil {
				said[serial] = value
			}
			cancel()
			select {
			case <-come:
				cut = true
			default:
			}
		}
		if !cut {
			t.Error("no snapshot was taken: the test shows nothing")
		}
		c.cut(h, rng.IntN)
		h.start("n1")
		h.wants("n1", said)
	})
}

// One of three nodes is killed at some disk operation while the logs move from memory to disk. The others keep all subjects, and the
// move completes.
func TestKillingANodeWhileLogsMoveToDiskLosesNoSubject(t *testing.T) {
	atMoments(t, 55, func(t *testing.T, at int64, _ *rand.Rand) {
		c, h := inMemoryFirst(t, 3, 1)
		said := map[uint64]string{7: "from before"}
		if err := h.node("n1").depositWithRetry(t.Context(), 0, 7, said[7]); err != nil {
			t.Fatal(err)
		}
		come := instant(c.disks["n2"], at, func(op disktest.Op) bool { return strings.HasPrefix(op.Path, "/shards") })
		h.continuous()
		h.awaitMoment(come)
		left := c.disks["n2"].Clone()
		h.kill("n2")
		c.disks["n2"] = left
		h.start("n2")
		h.awaitTolerance(1)
		h.awaitDurable()
		h.wants("n2", said)
		c.cut(h, func(int) int { return 0 })
		h.startAll("n1", "n2", "n3")
		if !t.Failed() {
			h.wants("n3", said)
		}
	})
}

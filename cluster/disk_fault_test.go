package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk/disktest"
)

// diskFault is an error that a disk returns from a given operation on, either once or for three seconds.
type diskFault struct {
	at    int64
	err   error
	lasts bool
}

func (f diskFault) String() string {
	if f.lasts {
		return fmt.Sprintf("%v from operation %d on", f.err, f.at)
	}
	return fmt.Sprintf("%v at operation %d", f.err, f.at)
}

// inject injects the fault into a node's disk. met reports whether the fault has occurred.
func (f diskFault) inject(fsys *disktest.FS) (met func() bool) {
	var seen, begun atomic.Int64
	fsys.Before(func(op disktest.Op) error {
		if op.Kind == disktest.Read {
			return nil
		}
		now := time.Now().UnixNano()
		if seen.Add(1)-1 == f.at {
			begun.Store(now)
			return f.err
		}
		if since := begun.Load(); f.lasts && since > 0 && now-since < int64(3*time.Second) {
			return f.err
		}
		return nil
	})
	return func() bool { return begun.Load() > 0 }
}

// identities are the replicas that a node has, of the directory and of the first shard.
func (n *testNode) identities() (ids [2]string) {
	for i := range ids {
		if m := n.groups.Group(directory.GroupID(i)).Member(); m != nil {
			ids[i] = m.Self.ID
		}
	}
	return ids
}

// A disk fails or is full at one of its operations, during deposits, log compactions and snapshots. The node recovers by itself with
// the same replicas, and every acknowledged deposit survives a power cut. FAULTS=all tries every operation.
func TestANodeRecoversFromAnyDiskErrorWithoutLosingDeposits(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 1))
	kinds := []error{syscall.ENOSPC, syscall.EDQUOT, syscall.EROFS, syscall.EIO}
	const operations = 280 // about as many as 60 deposits cause
	for nodes, few := range map[int]int{1: 2, 3: 1} {
		ats := rng.Perm(operations)
		if os.Getenv("FAULTS") != "all" {
			ats = ats[:few]
		}
		for _, at := range ats {
			f := diskFault{at: int64(at), err: kinds[rng.IntN(len(kinds))], lasts: rng.IntN(2) == 0}
			t.Run(fmt.Sprintf("%d nodes/%v", nodes, f), func(t *testing.T) {
				inBubble(t, func(t *testing.T) { faultPasses(t, nodes, f) })
			})
		}
	}
}

func faultPasses(t *testing.T, nodes int, f diskFault) {
	c := newCrashDisks(t)
	h := newTestCluster(t, nodes, 1, c.fixedLogs)
	c.settle(h)
	n1 := h.node("n1")
	before := n1.identities()
	met := f.inject(c.disks["n1"])
	said := map[uint64]string{}
	for serial := uint64(0); serial < 60 || !met(); serial++ {
		if serial == 200 {
			t.Fatal("the disk had too few operations, so the fault never came")
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		value := fmt.Sprint(serial, strings.Repeat("x", 16<<10))
		if n1.deposit(ctx, 0, serial, value) == nil {
			said[serial] = value
		}
		cancel()
	}
	c.disks["n1"].Before(nil)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := n1.depositWithRetry(ctx, 0, 1000, "after it"); err != nil {
		t.Fatalf("there is room again: %v", err)
	}
	said[1000] = "after it"
	h.awaitTolerance((nodes - 1) / 2)
	if now := n1.identities(); now != before {
		t.Errorf("it has the replicas %s, and had %s", now, before)
	}
	c.cut(h, func(int) int { return 0 })
	names := []string{"n1", "n2", "n3"}[:nodes]
	h.startAll(names...)
	if t.Failed() {
		return
	}
	for serial, value := range said {
		if got, err := h.node("n1").readLinearizable(t.Context(), 0, serial); err != nil || got != value {
			t.Fatalf("of %d acknowledged, %d reads %.20q (%v)", len(said), serial, got, err)
		}
	}
}

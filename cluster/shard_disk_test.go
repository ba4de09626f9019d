package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk/disktest"
	"cloakroom/cluster/internal/network"
)

// writers deposit through all nodes until the returned function is called. That function returns the acknowledged deposits.
func (h *testCluster) writers(shards int, from uint64) (stop func() map[uint64]string) {
	ctx, cancel := context.WithCancel(h.t.Context())
	var writing sync.WaitGroup
	var mu sync.Mutex
	done := map[uint64]string{}
	for i, name := range h.names() {
		n := h.node(name)
		writing.Go(func() { // ends with ctx
			for serial := from + uint64(i); ctx.Err() == nil; serial += 3 {
				value := fmt.Sprint("value ", serial)
				if n.deposit(ctx, cloakroom.ShardID(serial%uint64(shards)), serial, value) == nil {
					mu.Lock()
					done[serial] = value
					mu.Unlock()
				}
			}
		})
	}
	return func() map[uint64]string {
		mu.Lock()
		defer mu.Unlock()
		said := done
		done = map[uint64]string{}
		cancel()
		h.t.Cleanup(writing.Wait)
		return said
	}
}

// All nodes lose power at a random moment during writes, and keep only what reached their disks. No acknowledged write is lost.
func TestAPowerCutLosesNobody(t *testing.T) {
	seeds := simNumber(t, "SIM_SEEDS", 4) // three cuts each
	spread := 1000
	if testing.Short() {
		seeds, spread = 1, 50
	}
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			inBubble(t, func(t *testing.T) { powerCuts(t, seed, spread) })
		})
	}
}

// powerCuts cuts the power after 20 ms of writes, and up to spread milliseconds more.
func powerCuts(t *testing.T, seed uint64, spread int) {
	const shards, cuts = 2, 3
	rng := rand.New(rand.NewPCG(seed, 0))
	c := newCrashDisks(t)
	h := newTestCluster(t, 3, shards, c.change)
	c.settle(h)
	all := map[uint64]string{}
	for round := range cuts {
		stop := h.writers(shards, uint64(1+round)<<20)
		<-time.After(time.Duration(20+rng.IntN(spread)) * time.Millisecond) // in the bubble
		said := stop()
		c.cut(h, rng.IntN)
		if len(said) == 0 {
			t.Errorf("round %d: nothing was acknowledged, so nothing is shown", round)
		}
		for serial, value := range said {
			all[serial] = value
		}
		h.startAll("n1", "n2", "n3")
		if t.Failed() {
			return
		}
		h.awaitTolerance(1)
		n := h.node("n1")
		for i, s := range n.Directory().Shards {
			if s.Generation != 1 || len(s.Replicas) != 3 {
				t.Errorf("round %d: shard %d is %+v", round, i, s)
			}
		}
		for serial, value := range all {
			got, err := n.readLinearizable(t.Context(), cloakroom.ShardID(serial%shards), serial)
			if err != nil || got != value {
				t.Fatalf("round %d: of %d acknowledged, %d is %q (%v)", round, len(all), serial, got, err)
			}
		}
	}
}

// One node of three restarts with its own replicas, and is not sent the data that it already has.
func TestANodeGoesOnFromItsDisk(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCrashDisks(t)
		h := newTestCluster(t, 3, 2, c.change)
		c.settle(h)
		for i := range uint64(20) {
			if err := h.node("n1").depositWithRetry(t.Context(), cloakroom.ShardID(i%2), i, "before"); err != nil {
				t.Fatal(err)
			}
		}
		before := h.node("n2").Directory().Shards
		h.kill("n2")
		if err := h.node("n1").depositWithRetry(t.Context(), 0, 99, "meanwhile"); err != nil {
			t.Fatal(err)
		}
		n2 := h.start("n2")
		h.awaitTolerance(1)
		for i, s := range n2.Directory().Shards {
			for _, r := range s.Replicas {
				if _, was, there := replicaIn(before[i].Replicas, r.ID); !there || !was.Durable {
					t.Errorf("shard %d has a new replica %+v, before %+v", i, r, before[i].Replicas)
				}
			}
		}
		if got, err := n2.readLinearizable(t.Context(), 0, 99); err != nil || got != "meanwhile" {
			t.Errorf("reads %q, %v", got, err)
		}
	})
}

func replicaIn(replicas []directory.ReplicaInfo, id string) (int, directory.ReplicaInfo, bool) {
	for i, r := range replicas {
		if r.ID == id {
			return i, r, true
		}
	}
	return 0, directory.ReplicaInfo{}, false
}

// A node whose disk was lost brings new replicas; the others keep theirs.
func TestALostDiskCostsNobody(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCrashDisks(t)
		h := newTestCluster(t, 3, 2, c.change)
		c.settle(h)
		if err := h.node("n1").depositWithRetry(t.Context(), 1, 7, "kept"); err != nil {
			t.Fatal(err)
		}
		h.kill("n3")
		for _, name := range c.disks["n3"].Files() {
			if err := c.disks["n3"].Remove(name); err != nil {
				t.Fatal(err)
			}
		}
		n3 := h.start("n3")
		h.awaitTolerance(1)
		if got, err := n3.readLinearizable(t.Context(), 1, 7); err != nil || got != "kept" {
			t.Errorf("reads %q, %v", got, err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		if err := n3.depositWithRetry(ctx, 0, 8, "new"); err != nil && !errors.Is(err, cloakroom.ErrUnavailable) {
			t.Error(err)
		}
	})
}

// A node that is alone starts although the log of one shard is damaged, and serves the
// others. Nothing is removed: somebody may want to save what is there.
func TestOneDamagedShardDoesNotStopANode(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCrashDisks(t)
		h := newTestCluster(t, 1, 2, c.change)
		c.settle(h)
		for i := range uint64(2) {
			if err := h.node("n1").depositWithRetry(t.Context(), cloakroom.ShardID(i), i, "kept"); err != nil {
				t.Fatal(err)
			}
		}
		label := "/shards/" + h.node("n1").groups.Group(1).Member().Self.ID + "/identity.json"
		h.kill("n1")
		c.disks["n1"].Poke(label, 20, []byte{'#'})
		h.patience = time.Minute // it looks for other copies first
		n1 := h.start("n1")
		if t.Failed() {
			return
		}
		if got, err := n1.readLinearizable(t.Context(), 1, 1); err != nil || got != "kept" {
			t.Errorf("the other shard: reads %q, %v", got, err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if got, err := n1.readLinearizable(ctx, 0, 0); !errors.Is(err, cloakroom.ErrUnavailable) {
			t.Errorf("the damaged shard: reads %q, %v", got, err)
		}
		if !slices.Contains(c.disks["n1"].Files(), label) {
			t.Error("the damaged log was removed")
		}
	})
}

// Values that expired while all nodes were down are hidden from the very first read.
func TestTheAgreedTimeIsCurrentAsSoonAsRestartedNodesServe(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCrashDisks(t)
		h := newTestCluster(t, 3, 1, c.change)
		c.settle(h)
		for _, name := range h.names() {
			h.kill(name)
		}
		<-time.After(time.Hour) // in the bubble
		back := time.Now()
		var starting sync.WaitGroup
		for _, name := range []string{"n1", "n2", "n3"} {
			starting.Go(func() {
				if at := time.UnixMilli(h.start(name).writer.agreed.Load()); at.Before(back) {
					t.Errorf("%s answers, and goes by %v: it is past %v", name, at, back)
				}
			})
		}
		starting.Wait()
	})
}

func TestASingleNodeServesBeforeItsFirstTick(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCrashDisks(t)
		h := newTestCluster(t, 1, 2, c.change)
		c.settle(h)
		h.kill("n1")
		<-time.After(time.Hour) // in the bubble
		back := time.Now()
		n := h.start("n1")
		if ticks := n.local.Ticks(); ticks > 0 {
			t.Errorf("it has waited for %d ticks", ticks)
		}
		if at := time.UnixMilli(n.writer.agreed.Load()); at.Before(back) {
			t.Errorf("it goes by %v, and it is past %v", at, back)
		}
	})
}

// When one of three nodes has a full disk, the others keep writing. Lagging reports that node until it has caught up.
func TestLaggingReportsANodeWithAFullDiskUntilItCatchesUp(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCrashDisks(t)
		h := newTestCluster(t, 3, 1, c.change)
		c.settle(h)
		leader, others := h.leaderOf(0)
		n := h.node(leader)
		if behind := n.Lagging(t.Context(), leader); len(behind) > 0 {
			t.Errorf("at first: %q", behind)
		}
		c.disks[others[0]].Before(func(op disktest.Op) error {
			if op.Kind == disktest.Write && strings.HasPrefix(op.Path, "/shards/") {
				return syscall.ENOSPC
			}
			return nil
		})
		for serial := range uint64(2 * network.MaxLag) {
			if err := n.depositWithRetry(t.Context(), 0, serial, "written"); err != nil {
				t.Fatal(err)
			}
		}
		if behind := n.Lagging(t.Context(), others[1]); len(behind) != 1 || !strings.Contains(behind[0].Reason, "on "+others[0]+" has not kept up") {
			t.Errorf("with a full disk on %s: %q", others[0], behind)
		}
		c.disks[others[0]].Before(nil)
		h.await("all have kept up", func() (bool, string) {
			behind := n.Lagging(t.Context(), others[1])
			return len(behind) == 0, fmt.Sprint(behind)
		})
	})
}

func TestAShardsLogGrowsBeyondItsBudgetWithItsState(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCrashDisks(t)
		h := newTestCluster(t, 1, 1, c.change)
		c.settle(h)
		n := h.node("n1")
		for serial := range uint64(160) {
			if err := n.depositWithRetry(t.Context(), 0, serial, strings.Repeat("x", 16<<10)); err != nil {
				t.Fatal(err)
			}
		}
		budget := n.local.Config.LogBudget
		if got := n.groups.Group(1).Member().Replica.Status().LogBytes; got <= budget {
			t.Errorf("a log of %d bytes, want more than %d", got, budget)
		}
	})
}

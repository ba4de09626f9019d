package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/placement"
	"cloakroom/internal/test/simnet"
	"cloakroom/securemem"
)

// TestSimulationOfMemory fills four nodes, each with a limit of its own, so far that three cannot hold everything. One is away for longer
// than dead_after, and one is drained, while a fifth of another size joins. No deposit is refused, and no node touches its reserve.
func TestSimulationOfMemory(t *testing.T) {
	seeds := simNumber(t, "SIM_SEEDS", 6)
	if testing.Short() || raceEnabled {
		seeds = 1
	}
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			var memories []*securemem.Memory
			for _, mib := range []int64{12, 12, 12, 12, []int64{12, 2, 24}[seed%3]} {
				memories = append(memories, limitedMemory(t, mib<<20))
			}
			w, broken := simBubble(t, seed, func(t *testing.T) *simWorld {
				w := newSimWorld(t, seed, len(memories), 4, nil)
				w.living, w.disks = 4, seed%2 == 0
				for i, n := range w.nodes {
					n.memory, n.disk = memories[i], newSimDisk(seed, n.name)
				}
				simShortOfMemory(w)
				return w
			})
			if len(broken) > 0 {
				t.Errorf("seed %d: %q\n%s", seed, broken, w.log)
			}
		})
	}
}

func simShortOfMemory(w *simWorld) {
	d, all := rand.New(rand.NewPCG(w.seed, 3)), w.nodes
	w.nodes = all[:4]
	defer w.end()
	must := func(what string, fine func() bool) bool {
		ok := w.until(time.Minute, func() bool { w.checkReserves(); return fine() })
		if !ok {
			w.truth.violated("%s: not after a minute: %s", what, w.standing())
		}
		return ok
	}
	for i, n := range w.nodes {
		n.start(i == 0)
	}
	if !must("balanced at first", w.balanced) {
		return
	}
	c, away, drained := all[0].serves(), all[1+d.IntN(3)], all[1+d.IntN(3)]
	for i := range 4 * 11 { // three shards take 4.5 of the 6 MiB for deposits
		w.store(c, i, 32, 4000)
	}
	stop := make(chan struct{})
	var working sync.WaitGroup
	defer working.Wait()
	defer close(stop)
	working.Go(func() { // stopped by stop
		for i := 0; ; i++ {
			select {
			case <-stop:
				return
			case <-time.After(100 * time.Millisecond):
				w.store(c, i, 1, 16)
			}
		}
	})
	shortage := func() placement.Shortage { s, _ := c.Shortage(context.Background()); return s }
	must("the shortage known beforehand", func() bool { return shortage().Without != "" })
	away.crash(simnet.End(d.IntN(2)))
	back := time.Now().Add(3 * simDeadAfter * time.Second)
	must("three shards at two copies", func() bool { return time.Now().After(back) && len(shortage().Missing) == 3 })
	away.start(false)
	must("replicated after the return", w.replicated)

	if err := w.order(10*time.Second, func(ctx context.Context, c *Cluster) error { return c.Drain(ctx, drained.name, false, false) }); err != nil {
		w.truth.violated("drain: %v", err)
	}
	drainEndsWith := func(left int) func() bool {
		return func() bool {
			w.votes()
			s, _ := c.DrainStatus(drained.name)
			return s.Done && s.Replicas == left && len(s.Shortage.Undrained[drained.name]) == left && w.replicated()
		}
	}
	must("the drain lacks room", drainEndsWith(3))
	w.nodes = all
	all[4].start(false)
	if _, limit := all[4].memory.Arena().Free(); limit < 12<<20 {
		must("the small node has got nothing", drainEndsWith(3))
	} else {
		must("drained", drainEndsWith(0))
	}
}

// store deposits count records of so many bytes, which no client reads, in the shard whose turn it is.
func (w *simWorld) store(c *Cluster, turn, count, bytes int) {
	var batch []command.Command
	for range count {
		batch = append(batch, put(w.versions.Add(1), bytes))
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	if _, _, err := c.Propose(ctx, cloakroom.ShardID(turn%w.shards), batch); errors.Is(err, cloakroom.ErrMemoryFull) {
		w.truth.violated("a deposit was refused: %v", err)
	}
}

func (w *simWorld) checkReserves() {
	for _, n := range w.nodes {
		if free, limit := n.memory.Arena().Free(); free < placement.Reserve(limit, w.shards) {
			w.truth.violated("%s has only %d of %d bytes free", n.name, free, limit)
		}
	}
}

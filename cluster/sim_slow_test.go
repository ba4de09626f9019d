package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk/disktest"
	"cloakroom/internal/test/simnet"
)

// slowDisks delays each fsync of the nodes, until end is called or the node crashes.
func slowDisks(delay time.Duration, nodes ...*simNode) (end func()) {
	over := make(chan struct{})
	for _, n := range nodes {
		n.mu.Lock()
		n.disk.fs.Before(func(op disktest.Op) error {
			if op.Kind == disktest.Sync || op.Kind == disktest.SyncDir {
				select {
				case <-time.After(delay):
				case <-over:
				}
			}
			return nil
		})
		n.mu.Unlock()
	}
	return func() { close(over) }
}

// stutter pauses a node again and again, until end is called.
func (n *simNode) stutter(stands, runs time.Duration) (end func()) {
	over := make(chan struct{})
	lasts := func(d time.Duration) bool {
		select {
		case <-time.After(d):
			return true
		case <-over:
			return false
		}
	}
	n.world.faulting.Go(func() { // ends with the fault
		for again := true; again; again = lasts(runs) {
			n.pause(true)
			lasts(stands)
			n.pause(false)
		}
	})
	return func() { close(over) }
}

func drawSlowDisk(d *rand.Rand, nodes int) simFault {
	a := d.IntN(nodes)
	delay := between(d, 100*time.Millisecond, 2*time.Second)
	return simFault{lasts: between(d, time.Second, 10*time.Second), what: fmt.Sprintf("fsyncs of %v on n%d", delay, a+1),
		begin: func(w *simWorld) func() { return slowDisks(delay, w.nodes[a]) }}
}

func drawSlowDisks(d *rand.Rand, _ int) simFault {
	delay := between(d, 100*time.Millisecond, time.Second)
	return simFault{lasts: between(d, time.Second, 10*time.Second), what: fmt.Sprintf("fsyncs of %v everywhere", delay),
		begin: func(w *simWorld) func() { return slowDisks(delay, w.nodes...) }}
}

func drawStutter(d *rand.Rand, nodes int) simFault {
	a := d.IntN(nodes)
	stands := between(d, 500*time.Millisecond, 2*time.Second)
	runs := between(d, 500*time.Millisecond, 3*time.Second)
	return simFault{lasts: between(d, 3*time.Second, 12*time.Second), what: fmt.Sprintf("n%d stutters for %v", a+1, stands),
		begin: func(w *simWorld) func() { return w.nodes[a].stutter(stands, runs) }}
}

// TestSimulationOfSlowness makes slowness the only fault. Beside the usual checks, no read may then fail or wait.
func TestSimulationOfSlowness(t *testing.T) {
	if testing.Short() {
		t.Skip("long: each run takes a simulated minute under load")
	}
	from := simNumber(t, "SIM_FROM", 1)
	memory := simMemory(t)
	inTime := simBudget(t)
	for seed := from; seed < from+simNumber(t, "SIM_SEEDS", 6); seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			inTime(t)
			play := []func(*simWorld, *rand.Rand){playOneSlowDisk, playSlowDisks, playStutter}[seed%3]
			var played atomic.Bool
			draw := func(d *rand.Rand, _ int) simFault {
				return simFault{what: "slowness", begin: func(w *simWorld) func() {
					if !played.Swap(true) {
						<-time.After(5 * time.Second) // for the leaders to be balanced
						play(w, d)
					}
					return func() {}
				}}
			}
			w, broken := simRun(t, uint64(seed), memory, func(w *simWorld) {
				w.addDisks()
				w.clients = 3
				w.within = time.Second
				w.kinds = []simFaultKind{{1, draw}}
			})
			if len(broken) > 0 {
				t.Errorf("%s\nthe last log lines:\n%s", strings.Join(broken, "\n"), w.log)
			}
		})
	}
}

func TestSimulationOfAnElectionOnSlowDisks(t *testing.T) {
	if testing.Short() {
		t.Skip("long: the elections take half a simulated minute")
	}
	from := simNumber(t, "SIM_FROM", 1)
	memory := simMemory(t)
	for seed := from; seed < from+simNumber(t, "SIM_SEEDS", 2); seed++ {
		playOnDisks(t, seed, 2, memory, playSlowElection)
	}
}

// playSlowElection crashes the directory's leader while every fsync takes 1.2 s, and requires new leaders.
func playSlowElection(w *simWorld) (end func()) {
	end = slowDisks(1200*time.Millisecond, w.nodes...)
	<-time.After(5 * time.Second)
	w.directoryLeader().crash(simnet.Reset)
	began := time.Now()
	allLed := func() bool {
		led := 0
		for _, l := range w.incarnations() {
			led += len(l.serving.Load().groups.LedGroupIDs())
		}
		return led == w.shards+1
	}
	if !w.until(2*time.Minute, allLed) {
		w.truth.violated("disks of 1.2 s elect no leader: %s", w.standing())
	}
	w.t.Logf("every group has a leader after %v", time.Since(began))
	return end
}

func playOneSlowDisk(w *simWorld, d *rand.Rand) {
	slow := w.directoryLeader()
	end := slowDisks(between(d, 100*time.Millisecond, 1200*time.Millisecond), slow)
	defer end()
	<-time.After(10 * time.Second)
	w.wantReads(w.nodes, slow)
}

func playSlowDisks(w *simWorld, d *rand.Rand) {
	before := w.termSum()
	end := slowDisks(between(d, 100*time.Millisecond, 2*time.Second), w.nodes...)
	defer end()
	w.wantReads(w.nodes, nil)
	if w.termSum() != before {
		w.truth.violated("equally slow disks have caused an election")
	}
}

func playStutter(w *simWorld, d *rand.Rand) {
	slow := w.nodes[d.IntN(len(w.nodes))]
	end := slow.stutter(2*time.Second, 3*time.Second)
	defer end()
	<-time.After(15 * time.Second)
	w.wantReads(slices.DeleteFunc(slices.Clone(w.nodes), func(n *simNode) bool { return n == slow }), slow)
}

func (w *simWorld) directoryLeader() *simNode {
	name := w.nodes[0].serves().Leaders()[directory.DirectoryGroup]
	return w.nodes[slices.IndexFunc(w.nodes, func(n *simNode) bool { return n.name == name })]
}

func (w *simWorld) termSum() (sum uint64) {
	for _, n := range w.nodes {
		c := n.serves()
		for _, id := range c.groups.LedGroupIDs() {
			_, term := c.groups.Group(directory.GroupID(id)).Lead()
			sum += term
		}
	}
	return sum
}

// wantReads requires for 15 s that the nodes read every shard, and that slow, which may be nil, leads nothing.
func (w *simWorld) wantReads(at []*simNode, slow *simNode) {
	reader := w.client(100)
	for range 60 {
		for _, n := range at {
			for shard := range cloakroom.ShardID(w.shards) {
				ctx, cancel := context.WithTimeout(context.Background(), time.Second)
				read := reader.read(ctx, n.alive(), cloakroom.Lease, w.newestOf(shard))
				cancel()
				if c := n.serves(); !read || c.Stale(c.LeasedView(), 0) {
					w.truth.violated("%s cannot read shard %d: %s", n.name, shard, w.standing())
					return
				}
			}
		}
		if slow != nil && len(slow.serves().groups.LedGroupIDs()) > 0 {
			w.truth.violated("%s is slow, and leads: %s", slow.name, w.standing())
			return
		}
		<-time.After(250 * time.Millisecond)
	}
}

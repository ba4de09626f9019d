package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"cloakroom/cluster/disk/disktest"
	"cloakroom/internal/test/simnet"
)

// pauseDisks holds each fsync of the nodes until end is called. From then on an fsync takes half of slow to all of it, until the
// node crashes or another fault takes its disk.
func (w *simWorld) pauseDisks(slow time.Duration, nodes ...*simNode) (end func()) {
	over := make(chan struct{})
	for _, n := range nodes {
		n.mu.Lock()
		draw := rand.New(rand.NewPCG(w.seed, hashed(n.name)))
		n.disk.fs.Before(func(op disktest.Op) error {
			if op.Kind != disktest.Sync && op.Kind != disktest.SyncDir {
				return nil
			}
			<-over
			n.mu.Lock()
			delay := between(draw, slow/2, slow+1)
			n.mu.Unlock()
			select {
			case <-time.After(delay):
			case <-w.open:
			}
			return nil
		})
		n.mu.Unlock()
	}
	return func() { close(over) }
}

// drawPauseTimes draws the length of a pause, and how slow the disks stay. Most pauses are short, because long ones take long to run.
func drawPauseTimes(d *rand.Rand) (lasts, slow time.Duration) {
	longest := []time.Duration{5 * time.Second, 15 * time.Second, time.Minute}[d.IntN(3)]
	lasts = between(d, time.Second, longest)
	if d.IntN(3) > 0 {
		slow = between(d, 10*time.Millisecond, 150*time.Millisecond)
	}
	return lasts, slow
}

func drawDiskPause(d *rand.Rand, nodes int) simFault {
	a := d.IntN(nodes)
	lasts, slow := drawPauseTimes(d)
	return simFault{lasts: lasts, what: fmt.Sprintf("pause of the disk of n%d, then fsyncs of %v", a+1, slow),
		begin: func(w *simWorld) func() { return w.pauseDisks(slow, w.nodes[a]) }}
}

func drawStoragePause(d *rand.Rand, _ int) simFault {
	lasts, slow := drawPauseTimes(d)
	return simFault{lasts: lasts, what: fmt.Sprintf("pause of all disks, then fsyncs of %v", slow),
		begin: func(w *simWorld) func() { return w.pauseDisks(slow, w.nodes...) }}
}

func TestSimulationOfAStoragePause(t *testing.T) {
	if testing.Short() {
		t.Skip("long: each run elects nine leaders")
	}
	from := simNumber(t, "SIM_FROM", 1)
	memory := simMemory(t)
	for seed := from; seed < from+simNumber(t, "SIM_SEEDS", 2); seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			playOnDisks(t, seed, 8, memory, playStoragePause)
		})
	}
}

// playStoragePause pauses all disks for 12 s. The network then fails for a moment, in the middle of the elections.
func playStoragePause(w *simWorld) (end func()) {
	resume := w.pauseDisks(150*time.Millisecond, w.nodes...)
	w.atEveryShard(nobody, w.answers) // every leader now waits for its disk
	<-time.After(10 * time.Second)
	resume()
	<-time.After(600 * time.Millisecond)
	for _, n := range w.nodes {
		for _, other := range w.nodes {
			w.net.SetRule(n.name, other.name, simnet.Reject)
		}
	}
	<-time.After(time.Second)
	w.net.Heal()
	return func() { w.wantService(nobody) }
}

func TestANodeWithAFrozenDiskDoesNotAskItForItsFreeSpace(t *testing.T) {
	play := func(w *simWorld) (end func()) {
		n := w.nodes[0]
		freeDisk := func() uint64 {
			state, _ := n.serves().net.Monitor.State(context.Background(), n.name)
			return state.FreeDisk
		}
		before := freeDisk()
		resume := w.pauseDisks(0, n)
		<-time.After(7 * time.Second)
		n.disk.fs.SetFree(before / 2)
		if got := freeDisk(); got != before {
			w.truth.violated("got %d free bytes, want the %d from before the pause", got, before)
		}
		resume()
		if !w.until(2*time.Second, func() bool { return freeDisk() == before/2 }) {
			w.truth.violated("the free space is out of date after the pause")
		}
		return func() {}
	}
	playOnDisks(t, 1, 1, simMemory(t), play)
}

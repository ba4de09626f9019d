package cluster

import (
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
	"cloakroom/internal/test/simnet"
	"cloakroom/securemem"
)

const simDiskSeeds = 40

// TestSimulationWithDisks is TestSimulation with the shards' logs on disk. Any node, or all nodes, may die at any moment, and keep
// only the writes that reached their disks. Disks are also full at times.
func TestSimulationWithDisks(t *testing.T) {
	seeds, from := simNumber(t, "SIM_SEEDS", simDiskSeeds), simNumber(t, "SIM_FROM", 1)
	if os.Getenv("SIM_SEEDS") == "" && (testing.Short() || raceEnabled) {
		seeds = 2
	}
	memory, inTime := simMemory(t), simBudget(t)
	var ran, suffered atomic.Int64
	t.Cleanup(func() {
		t.Logf("%d seeds from %d on, %d faults", ran.Load(), from, suffered.Load())
		if ran.Load() >= 20 && suffered.Load() < ran.Load() {
			t.Error("the schedules do not happen")
		}
	})
	for seed := from; seed < from+seeds; seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			inTime(t)
			ran.Add(1)
			w, broken := simRun(t, uint64(seed), memory, func(w *simWorld) {
				w.addDisks()
				w.kinds = simDiskFaultKinds()
			})
			suffered.Add(int64(w.suffered.Load()))
			if len(broken) > 0 {
				t.Errorf("seed %d: %s\nthe last log lines:\n%s\nreplay: SIM_FROM=%d SIM_SEEDS=1 go test -run TestSimulationWithDisks -count 20 ./cluster",
					seed, strings.Join(broken, "\n"), w.log, seed)
			}
		})
	}
}

// playOnDisks runs one scene on three idle nodes with disks, and reports what went wrong.
func playOnDisks(t *testing.T, seed, shards int, memory *securemem.Memory, scene func(w *simWorld) (end func())) {
	t.Helper()
	w, broken := simBubble(t, uint64(seed), func(t *testing.T) *simWorld {
		w := newSimWorld(t, uint64(seed), 3, shards, memory)
		w.addDisks()
		w.alone(func(*rand.Rand, int) simFault { return simFault{what: t.Name(), begin: scene} })
		return w
	})
	if len(broken) > 0 {
		t.Errorf("seed %d: %s\nthe last log lines:\n%s", seed, strings.Join(broken, "\n"), w.log)
	}
}

// simSegment is small enough for logs to span several files, and for many disks to fit into memory.
const simSegment = 64 << 10

// simDisk is the disk of a machine. The node's lock guards it.
type simDisk struct {
	fs         *disktest.FS
	draw       *rand.Rand
	boot, seen uint64
	counted    uint64
	founded    bool
}

func (w *simWorld) addDisks() {
	w.disks = true
	for _, n := range w.nodes {
		n.disk = newSimDisk(w.seed, n.name)
	}
}

func newSimDisk(seed uint64, name string) simDisk {
	return simDisk{fs: disktest.New(), draw: rand.New(rand.NewPCG(seed, hashed(name)))}
}

// into configures an incarnation to use the disk.
func (d *simDisk) into(cfg *Config, n *simNode, found bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	fs := d.fs
	note := func(change func()) {
		n.mu.Lock()
		defer n.mu.Unlock()
		if d.fs == fs { // otherwise the incarnation has crashed, and its writes are lost
			change()
		}
	}
	cfg.Tokens = plainTokens{}
	cfg.Disk = &Disk{FS: d.fs, Dir: "/directory", Shards: "/shards", History: "/history", Former: "/former", Boot: d.boot, Seen: d.seen, Returning: !found || d.founded,
		Opened: func(boot uint64) error {
			note(func() { d.seen = max(d.seen, boot) })
			return nil
		},
		Count: func(boot uint64) error {
			note(func() { d.counted = boot })
			return nil
		},
		Raise: func(registered uint64) (boot uint64, err error) {
			note(func() {
				d.boot = max(d.boot, registered) + 1
				boot, d.seen = d.boot, d.boot
			})
			return boot, nil
		}}
	cfg.Disk.Check = func() error { return fs.SyncDir("/") }
	d.founded = d.founded || found
	cfg.Disk.SegmentSize = simSegment
	cfg.Settings.RecoveryMode = directory.Continuous
}

// cut applies a process crash or a power cut to the disk. Later writes of the dead incarnation are not visible to anybody.
func (d *simDisk) cut(power bool) {
	keep := disktest.Everything()
	if power {
		keep = disktest.Some(d.draw.IntN)
	}
	d.fs = d.fs.Crash(len(d.fs.Ops()), keep)
}

func simDiskFaultKinds() []simFaultKind {
	return []simFaultKind{
		{3, drawOneWay}, {3, drawIsolation}, {2, drawSlow}, {2, drawBreak}, {4, drawFaultAtAck}, {6, drawCrash}, {2, drawPause},
		{2, drawFailure}, {2, drawSlowApply}, {4, drawBlackout}, {3, drawFullDisk},
		{3, drawSlowDisk}, {3, drawSlowDisks}, {2, drawStutter}, {2, drawDiskPause}, {3, drawStoragePause},
		{3, drawPowerCutDuringSync}, {1, drawAnswerForFewerEntries},
	}
}

// drawBlackout cuts the power, or kills the processes, of all nodes at nearly the same time.
func drawBlackout(d *rand.Rand, nodes int) simFault {
	end, apart := simnet.End(d.IntN(2)), time.Duration(d.IntN(2))*between(d, time.Millisecond, 300*time.Millisecond)
	back := make([]time.Duration, nodes)
	for i := range back {
		back[i] = between(d, time.Millisecond, 2*time.Second)
	}
	return simFault{lasts: between(d, 50*time.Millisecond, 3*time.Second), what: fmt.Sprintf("blackout %d", end),
		begin: func(w *simWorld) func() {
			for _, n := range w.nodes {
				n.crash(end)
				<-time.After(apart)
			}
			return func() {
				for i, n := range w.nodes {
					<-time.After(back[i])
					if n.alive() == nil {
						n.start(false)
					}
				}
			}
		}}
}

// drawFullDisk makes a disk full, or its quota exhausted, for a while.
func drawFullDisk(d *rand.Rand, nodes int) simFault {
	a, full := d.IntN(nodes), []error{syscall.ENOSPC, syscall.EDQUOT}[d.IntN(2)]
	kind := []disktest.Kind{disktest.Write, disktest.Sync, disktest.Create}[d.IntN(3)]
	return simFault{lasts: between(d, 100*time.Millisecond, 4*time.Second), what: fmt.Sprintf("disk of n%d: %v at each %v", a+1, full, kind),
		begin: func(w *simWorld) func() {
			n := w.nodes[a]
			n.mu.Lock()
			fs := n.disk.fs
			n.mu.Unlock()
			fs.Before(func(op disktest.Op) error {
				if op.Kind == kind {
					return full
				}
				return nil
			})
			return func() { fs.Before(nil) }
		}}
}

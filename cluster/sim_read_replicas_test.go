package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/placement"
)

const simReadReplicaSeeds = 8

// TestSimulationWithReadReplicas is TestSimulation and TestSimulationWithDisks on five to seven nodes with read replicas.
// Besides all their faults, the setting is switched, and nodes get short of memory or disk.
func TestSimulationWithReadReplicas(t *testing.T) {
	seeds, from := simNumber(t, "SIM_SEEDS", simReadReplicaSeeds), simNumber(t, "SIM_FROM", 1)
	if os.Getenv("SIM_SEEDS") == "" && (testing.Short() || raceEnabled) {
		t.Skip("long: each seed runs five nodes or more")
	}
	memory, inTime := simMemory(t), simBudget(t)
	for seed := uint64(from); seed < uint64(from+seeds); seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			inTime(t)
			w, broken := simBubble(t, seed, func(t *testing.T) *simWorld {
				d := rand.New(rand.NewPCG(seed, 2))
				w := newSimWorld(t, seed, 5+d.IntN(5)/2, 1+d.IntN(3), memory)
				w.living, w.clients, w.within = 2+d.IntN(6), simClients/2, simFaultTime
				w.readReplicas = true
				w.kinds = simFaultKinds()
				if d.IntN(2) == 0 {
					w.addDisks()
					w.kinds = append(simDiskFaultKinds(), simFaultKind{3, drawDrain}, simFaultKind{3, drawShortDisk})
				}
				w.kinds = append(w.kinds, simFaultKind{8, drawSwitch}, simFaultKind{4, drawShortMemory},
					simFaultKind{5, drawCutOffReadReplica})
				if seed%2 == 0 {
					w.shrink()
				}
				simOrdinary(w)
				return w
			})
			if len(broken) > 0 {
				t.Errorf("seed %d: %s\nthe last log lines:\n%s\nreplay: SIM_FROM=%d SIM_SEEDS=1 go test -run TestSimulationWithReadReplicas -count 20 ./cluster",
					seed, strings.Join(broken, "\n"), w.log, seed)
			}
		})
	}
}

// setReadReplicas switches the setting.
func (w *simWorld) setReadReplicas(on bool, limit time.Duration) error {
	return w.order(limit, func(ctx context.Context, c *Cluster) error {
		settings := c.Directory().Settings
		settings.ReadReplicas = on
		return c.orderIfMajority(ctx, "switch", &directory.Command{SetSettings: &settings})
	})
}

// drawSwitch turns the setting off for a while. It may turn it on again before the read replicas have left.
func drawSwitch(d *rand.Rand, _ int) simFault {
	lasts := between(d, time.Millisecond, []time.Duration{20 * time.Millisecond, 4 * time.Second}[d.IntN(2)])
	return simFault{lasts: lasts, what: "read replicas off", begin: func(w *simWorld) func() {
		w.setReadReplicas(false, 3*time.Second)
		return func() { w.setReadReplicas(true, 3*time.Second) } // if this fails, wantReadReplicas repeats it
	}}
}

// drawShortMemory makes a node's memory look so full that it must drop its read replicas, but still takes deposits.
func drawShortMemory(d *rand.Rand, nodes int) simFault {
	a := d.IntN(nodes)
	return simFault{lasts: between(d, time.Second, 5*time.Second), what: fmt.Sprintf("short memory on n%d", a+1),
		begin: func(w *simWorld) func() {
			w.nodes[a].shortOfMemory.Store(true)
			return func() { w.nodes[a].shortOfMemory.Store(false) }
		}}
}

// recordMemory is the node's Config.RecordMemory.
func (n *simNode) recordMemory() (free, limit int64) {
	free, limit = n.memory.Arena().Free()
	if n.shortOfMemory.Load() {
		free = min(free, limit-placement.Room(limit, n.world.shards)*3/4)
	}
	return free, limit
}

// drawShortDisk is drawShortMemory for a disk.
func drawShortDisk(d *rand.Rand, nodes int) simFault {
	a := d.IntN(nodes)
	return simFault{lasts: between(d, time.Second, 5*time.Second), what: fmt.Sprintf("short disk on n%d", a+1),
		begin: func(w *simWorld) func() {
			setFree := func(bytes uint64) {
				n := w.nodes[a]
				n.mu.Lock()
				defer n.mu.Unlock()
				n.disk.fs.SetFree(bytes)
			}
			setFree(1 << 30)
			return func() { setFree(1 << 40) }
		}}
}

// drawCutOffReadReplica is drawCutOffReplica with a read replica.
func drawCutOffReadReplica(d *rand.Rand, _ int) simFault {
	return drawScene(d, "an erasure while a read replica is alone", 4200*time.Millisecond, func(s *simScene) func() {
		if len(s.readers) == 0 {
			return nil
		}
		return s.isolateAndErase(s.readers[s.d.IntN(len(s.readers))])
	})
}

// readReplicaTime is the longest time from the end of all faults until the read replicas are back: a node pauses for 64 s
// after it has dropped one.
const readReplicaTime = 90 * time.Second

// wantReadReplicas requires that every node gets a lease for every shard, and that nothing is left of the read replicas once
// the setting is off.
func (w *simWorld) wantReadReplicas() {
	if err := w.setReadReplicas(true, serviceTime); err != nil {
		w.truth.violated("cannot turn read replicas on: %v", err)
	}
	if !w.until(readReplicaTime, w.readsLocally) {
		w.truth.violated("not every node reads locally after %v: %s", readReplicaTime, w.standing())
	}
	if err := w.setReadReplicas(false, serviceTime); err != nil {
		w.truth.violated("cannot turn read replicas off: %v", err)
	}
	if !w.until(serviceTime, func() bool { return w.leftOver() == "" }) {
		w.truth.violated("%v after the setting was turned off, %s: %s", serviceTime, w.leftOver(), w.standing())
	}
}

// readsLocally reports whether each node has a lease for every shard, unless it is being drained.
func (w *simWorld) readsLocally() bool {
	for _, n := range w.nodes {
		c := n.serves()
		if c == nil {
			return false
		}
		noLease := func(s ShardStatus) bool { return s.Lease.Valid == 0 }
		if self, _ := c.Directory().Node(n.name); !self.Emptying() && slices.ContainsFunc(c.Status().Shards, noLease) {
			return false
		}
	}
	return true
}

// leftOver names a read replica that is still listed, runs, is a member of Raft, or has files. It returns "" if there is none.
func (w *simWorld) leftOver() string {
	for _, n := range w.nodes {
		c := n.serves()
		if c == nil {
			return n.name + " is down"
		}
		view := c.Directory()
		var ids []string
		if w.disks {
			ids, _ = c.replicas.ShardLogs()
		}
		for _, s := range c.groups.AllShards() {
			for _, r := range view.Shards[s.ShardID].ReadReplicas {
				return fmt.Sprintf("%s lists %+v", n.name, r)
			}
			if m := s.Member(); m != nil {
				ids = append(ids, m.Self.ID)
			}
			if leader, _ := s.Lead(); leader != nil {
				_, members, _ := leader.Replica.Members()
				for _, m := range members {
					if _, _, listed := view.Replica(m.ID); !listed {
						return fmt.Sprintf("%s has the member %+v", s.ID, m)
					}
				}
			}
		}
		for _, id := range ids {
			if _, _, listed := view.Replica(id); !listed {
				return n.name + " has " + id
			}
		}
	}
	return ""
}

// Without the barrier's wait for a read replica, one that is cut off answers with an erased value.
func TestSimulationDetectsABarrierThatSkipsReadReplicas(t *testing.T) {
	if testing.Short() || raceEnabled {
		t.Skip("long: it tries seeds until one shows the missing rule")
	}
	memory := simMemory(t)
	play := func(seed uint64, without hazards) []string {
		w, broken := simBubble(t, seed, func(t *testing.T) *simWorld {
			w := newSimWorld(t, seed, 5, 1, memory)
			w.readReplicas = true
			w.hazards, w.brief = without, true
			w.alone(drawCutOffReadReplica)
			return w
		})
		if w.suffered.Load() == 0 {
			t.Fatalf("seed %d: there was no read replica to cut off", seed)
		}
		return broken
	}
	for seed := uint64(1); seed <= 10; seed++ {
		broken := play(seed, hazards{settleNoReadReplicas: true})
		if len(broken) == 0 {
			continue
		}
		t.Logf("seed %d: %s", seed, broken[0])
		if broken := play(seed, hazards{}); len(broken) > 0 {
			t.Errorf("seed %d fails with the rule too: %s", seed, broken[0])
		}
		return
	}
	t.Error("10 seeds found nothing")
}

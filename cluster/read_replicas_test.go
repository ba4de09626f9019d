package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk/disktest"
	"cloakroom/cluster/placement"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wire"
	"cloakroom/internal/test/simnet"
)

// switchReadReplicas changes the setting.
func (h *testCluster) switchReadReplicas(on bool) {
	h.t.Helper()
	settings := h.node("n1").Directory().Settings
	settings.ReadReplicas = on
	h.order("n1", &directory.Command{SetSettings: &settings})
}

// readReplicas returns the IDs of the read replicas that run on a node, and how many of them have a lease.
func (h *testCluster) readReplicas(name string) (ids []string, leased int) {
	n := h.node(name)
	for _, s := range n.groups.AllShards() {
		if m := s.Member(); n.groups.IsReadReplica(s.Group, m) {
			ids = append(ids, m.Self.ID)
			if n.readLeases.leaseStatus(s).Valid > 0 {
				leased++
			}
		}
	}
	return ids, leased
}

// awaitReadReplicas waits until a node has so many read replicas, each with a lease, and returns their IDs.
func (h *testCluster) awaitReadReplicas(name string, want int) (ids []string) {
	h.t.Helper()
	h.await("the read replicas of "+name, func() (bool, string) {
		var leased int
		ids, leased = h.readReplicas(name)
		listed := h.node(name).Directory().ReadReplicasOn(name)
		return len(ids) == want && leased == want && listed == want, fmt.Sprint(listed, " listed, ", len(ids), " run, ", leased, " leased")
	})
	return ids
}

// awaitReadReplicasReason waits until a node reports to n1 that it lacks read replicas for that reason.
func (h *testCluster) awaitReadReplicasReason(name string, want placement.Reason) {
	h.t.Helper()
	h.await("the reason of "+name, func() (bool, string) {
		state, answered := h.node("n1").States(h.t.Context())[name]
		return answered && state.ReadReplicasReason == string(want), state.ReadReplicasReason
	})
}

// withReader adds n4 to a cluster of three with one shard, and returns the ID of its read replica.
func (w *recoveryCluster) withReader() string {
	w.t.Helper()
	w.start("n4")
	w.switchReadReplicas(true)
	return w.awaitReadReplicas("n4", 1)[0]
}

// fillDirectoryDisks makes every write of the directory's voters fail.
func (w *recoveryCluster) fillDirectoryDisks() {
	for _, name := range []string{"n1", "n2", "n3"} {
		w.cellar.disks[name].Before(func(op disktest.Op) error {
			if op.Kind == disktest.Write && strings.HasPrefix(op.Path, "/directory") {
				return syscall.ENOSPC
			}
			return nil
		})
	}
}

// timeErasure erases a subject at n1, and returns how long its barrier has taken.
func (w *recoveryCluster) timeErasure(serial uint64) time.Duration {
	w.t.Helper()
	_, index := w.propose("n1", erasureOf(serial))
	began := time.Now()
	w.must(w.node("n1").Settle(w.t.Context(), index))
	return time.Since(began)
}

// readLeased reads a subject at a node, and reports whether that node had to ask another.
func (w *recoveryCluster) readLeased(at string, serial uint64) (value string, asked bool) {
	w.t.Helper()
	n := w.node(at)
	before := n.net.Calls(wire.Read)
	var got command.Records
	w.must(n.Read(w.t.Context(), 0, cloakroom.Lease, cloakroom.Index{}, []cloakroom.RecordToken{put(serial, 0).Fields[0].Token}, &got))
	return string(got.At(0)), n.net.Calls(wire.Read) > before
}

func TestAReadReplicaAnswersLocallyAndIsNoMember(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, directory.Continuous)
		w.withReader()
		if value, asked := w.readLeased("n4", 2); value != "<value 2>" || asked {
			t.Errorf("got %q; asked another node: %v", value, asked)
		}
		w.timeErasure(2)
		if value, asked := w.readLeased("n4", 2); value != "" || asked {
			t.Errorf("after the erasure: got %q; asked another node: %v", value, asked)
		}
		status := w.node("n4").Status()
		if s := status.Shards[0]; !status.Ready || s.Role != Absent || !s.ReadReplica || len(s.Members) != 3 || s.Tolerates != 1 || s.Leader == "" {
			t.Errorf("got %+v", s)
		}
		if lags := w.node("n4").Lags(t.Context()); lags != "" || w.node("n1").Rebalancing(t.Context()) {
			t.Errorf("it looks like a move: %q", lags)
		}
		w.switchReadReplicas(false)
		w.awaitReadReplicas("n4", 0)
		if value, asked := w.readLeased("n4", 3); value != "<value 3>" || !asked {
			t.Errorf("without the setting: got %q; asked another node: %v", value, asked)
		}
		if logs, err := w.node("n4").replicas.ShardLogs(); len(logs) > 0 || err != nil {
			t.Errorf("the logs %v are left: %v", logs, err)
		}
	})
}

func TestASlowReadReplicaDelaysErasuresOnlyOnce(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it waits until the lease is back")
	}
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, directory.Continuous)
		w.withReader()
		delay := func(by time.Duration) {
			for _, from := range []string{"n1", "n2", "n3"} {
				w.net.SetDelay(from, "n4", simnet.Delay{Base: by})
			}
		}
		delay(300 * time.Millisecond)
		advance(time.Second)
		if took := w.timeErasure(2); took < 300*time.Millisecond {
			t.Fatalf("the barrier has not waited for the read replica: %v", took)
		}
		advance(3 * time.Second) // the leases that it has
		for serial := range uint64(5) {
			if took := w.timeErasure(3 + serial); took > 50*time.Millisecond {
				t.Errorf("a later erasure takes %v", took)
			}
			advance(2 * time.Second)
		}
		delay(0)
		if value, asked := w.readLeased("n4", 10); value != "<value 10>" || !asked {
			t.Errorf("without a lease: got %q; asked another node: %v", value, asked)
		}
		w.awaitReadReplicas("n4", 1)
	})
}

func TestADeadReadReplicaDelaysNoWriteButCountsAsKeepingErasedData(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it simulates minutes of four nodes")
	}
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, directory.Continuous)
		id := w.withReader()
		w.kill("n4")
		advance(4 * time.Second)
		began := time.Now()
		w.fill("n1", 3)
		w.erase("n1", 2)
		if took := time.Since(began) + w.timeErasure(2); took > 100*time.Millisecond {
			t.Errorf("three deposits and an erasure take %v", took)
		}
		for _, name := range w.names() {
			if safe, why := w.node("n1").CanStop(name); !safe || len(w.node("n1").Lagging(t.Context(), name)) > 0 {
				t.Errorf("%s cannot stop: %v", name, why)
			}
		}
		keepers := func(want int) {
			t.Helper()
			advance(forgetTime)
			if got, err := w.node("n1").Keepers(0, put(2, 0).Subject); got != want || err != nil {
				t.Fatalf("%d nodes have yet to report (%v), want %d", got, err, want)
			}
		}
		keepers(1)
		if _, _, listed := w.node("n1").Directory().Replica(id); listed {
			t.Error("the read replica of a dead node stays")
		}
		w.start("n4")
		w.awaitReadReplicas("n4", 1)
		keepers(0)
	})
}

func TestAReadReplicaRestartsFromItsDisk(t *testing.T) {
	if testing.Short() {
		t.Skip("long: the simulation restarts read replicas too")
	}
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, directory.Continuous)
		id := w.withReader()
		w.kill("n4")
		w.timeErasure(2) // it gets no lease for a while, but only in that incarnation
		began := time.Now()
		w.start("n4")
		if got := w.awaitReadReplicas("n4", 1)[0]; got != id || time.Since(began) > 5*time.Second {
			t.Errorf("got the replica %s after %v, want %s", got, time.Since(began), id)
		}
		if value, _ := w.readLeased("n4", 2); value != "" {
			t.Errorf("got %q", value)
		}
	})
}

func TestADrainPromotesAReadReplicaAndDeletesThoseOfItsNode(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it drains a node twice")
	}
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, directory.Continuous)
		id := w.withReader()
		drain := func(name string) {
			t.Helper()
			w.must(w.node("n1").Drain(t.Context(), name, false, false))
			w.await("the drain of "+name, func() (bool, string) {
				s, _ := w.node("n1").DrainStatus(name)
				return s.Done, fmt.Sprintf("%+v", s)
			})
			if logs, err := w.node(name).replicas.ShardLogs(); len(logs) > 0 || err != nil {
				t.Errorf("%s is drained, and has the logs %v: %v", name, logs, err)
			}
		}
		drain("n3")
		if _, r, _ := w.node("n1").Directory().Replica(id); r.State != directory.Voter {
			t.Errorf("the read replica is now %+v", r)
		}
		w.must(w.node("n1").Drain(t.Context(), "n3", false, true))
		w.awaitReadReplicas("n3", 1)
		drain("n3")
		w.check("n4")
	})
}

// A leader whose view is behind can add a read replica that its predecessor has removed and dropped.
func TestAnUnlistedNonVoterIsRemovedFromItsShard(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 3, 1, nil)
		leader, _ := h.leaderOf(0)
		m := h.node(leader).groups.Group(1).Member()
		prev, _, _ := m.Replica.Members()
		if err := m.Replica.AddNonvoter(t.Context(), replica.Identity{ID: "r-dropped", Addr: "at-dropped"}, prev); err != nil {
			t.Fatal(err)
		}
		h.await("only the voters are members", func() (bool, string) {
			_, members, _ := m.Replica.Members()
			return len(members) == 3, fmt.Sprint(members)
		})
	})
}

func TestAShardIsRecoveredFromAReadReplica(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it restarts and recovers four nodes")
	}
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, directory.Continuous)
		w.withReader()
		w.fill("n1", 3)
		advance(time.Second)
		w.cellar.disks["n4"].SetFree(1 << 30) // it drops its read replica at its start, but must keep the last copy
		w.loseShards("n1", "n2", "n3")
		w.start("n4")
		advance(5 * time.Second)
		if plan := w.recover("n1", Recovery{}); len(plan.Shards) != 1 || plan.Shards[0].Node != "n4" {
			t.Fatalf("got %+v", plan)
		}
		w.acceptLoss("n1")
		w.check("n2")
	})
}

func TestAShardInMemoryDoesNotRestartEmptyBesideAReadReplica(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it restarts three nodes, and waits for their leases")
	}
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, "none")
		w.withReader()
		voters := []string{"n1", "n2", "n3"}
		for _, name := range voters {
			w.kill(name)
		}
		w.startAll(voters...)
		w.awaitOwnRecovery("n1", 2)
		w.acceptLoss("n1")
		w.check("n2")
	})
}

func TestAShardInMemoryDoesNotRestartEmptyBesideAReadReplicaThatIsBeingPromoted(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it restarts three nodes, and waits for their leases")
	}
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, "none")
		id := w.withReader()
		voters := []string{"n1", "n2", "n3"}
		w.kill("n2")
		w.kill("n3")
		w.start("n2") // the shard has no leader now, who could give n4 the vote
		w.await("placement promotes the read replica", func() (bool, string) {
			_, r, _ := w.node("n1").Directory().Replica(id)
			return r.State == directory.Preparing, fmt.Sprint(r)
		})
		w.kill("n1")
		w.kill("n2")
		w.startAll(voters...)
		w.awaitOwnRecovery("n1", 2)
		w.acceptLoss("n1")
		w.check("n2")
	})
}

func TestAReadReplicaInMemoryIsReplacedWhenTheLogsMoveToDisk(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestAClusterGetsItsLogsOntoTheDisks")
	}
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, "none")
		w.withReader()
		settings := w.node("n1").Directory().Settings
		settings.RecoveryMode = directory.Continuous
		w.order("n1", &directory.Command{SetSettings: &settings})
		w.awaitDurable()
		w.await("the read replica is on disk", func() (bool, string) {
			readers := w.node("n1").Directory().Shards[0].ReadReplicas
			return len(readers) == 1 && readers[0].Durable, fmt.Sprint(readers)
		})
		w.awaitReadReplicas("n4", 1)
	})
}

func TestANodeDropsItsReadReplicaWithoutTheDirectory(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it waits out the pause after a drop")
	}
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, directory.Continuous)
		id := w.withReader()
		w.fillDirectoryDisks()
		w.cellar.disks["n4"].SetFree(1 << 30)
		advance(1100 * time.Millisecond)
		running, _ := w.readReplicas("n4")
		logs, _ := w.node("n4").replicas.ShardLogs()
		if _, r, _ := w.node("n1").Directory().Replica(id); len(running)+len(logs) > 0 || r.State != directory.ReadOnly {
			t.Fatalf("%v run, the logs are %v, and the directory has %+v", running, logs, r)
		}
		if took := w.timeErasure(2); took > 50*time.Millisecond {
			t.Errorf("an erasure waits %v for the dropped replica", took)
		}
		for _, disk := range w.cellar.disks {
			disk.Before(nil)
			disk.SetFree(1 << 40)
		}
		w.awaitReadReplicas("n4", 0)
		advance(25 * time.Second)
		w.awaitReadReplicas("n4", 0) // it pauses
		w.awaitReadReplicasReason("n4", placement.LowDisk)
		advance(30 * time.Second)
		w.awaitReadReplicas("n4", 1)
		w.awaitReadReplicasReason("n4", "")
	})
}

func TestANodeSaysWhyItLacksAReadReplica(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, directory.Continuous)
		w.start("n4")
		w.cellar.disks["n4"].SetFree(1800 << 20)
		w.switchReadReplicas(true)
		w.awaitReadReplicasReason("n4", placement.LowDisk)
		w.awaitReadReplicasReason("n2", "") // it has a voter
		w.switchReadReplicas(false)
		w.awaitReadReplicasReason("n4", "")
		w.switchReadReplicas(true)
		w.awaitReadReplicasReason("n4", placement.LowDisk)

		w.fillDirectoryDisks()
		w.cellar.disks["n4"].SetFree(1 << 40)
		advance(3 * time.Second)
		w.awaitReadReplicasReason("n4", placement.Registering)
		for _, disk := range w.cellar.disks {
			disk.Before(nil)
		}
		w.awaitReadReplicas("n4", 1)
	})
}

func TestAReadReplicaIsDroppedToLeaveMemoryForAnUnbuiltSearchIndex(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestReadReplicasAreDroppedBeforeADepositIsRefusedForMemory")
	}
	inBubble(t, func(t *testing.T) {
		var indexBytes atomic.Int64
		h := newTestCluster(t, 4, 1, func(_ string, cfg *nodeConfig) {
			cfg.IndexBytes = func(*directory.Schema) int64 { return indexBytes.Load() }
			cfg.IndexSize = func() int64 { return 0 }
		})
		h.switchReadReplicas(true)
		if err := h.node("n1").deposit(t.Context(), 0, 1, "value"); err != nil {
			t.Fatal(err)
		}
		h.awaitReadReplicas("n4", 1)
		indexBytes.Store(22 << 20) // of 28.8 MiB
		h.awaitReadReplicas("n4", 0)
	})
}

// Six nodes are filled as fast as they take it. They hold as much as without read replicas, and none of these returns.
func TestReadReplicasAreDroppedBeforeADepositIsRefusedForMemory(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it fills six nodes")
	}
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 6, 4, nil)
		names := h.names()
		slices.Sort(names)
		h.await("the replicas are spread", func() (bool, string) { return h.placed(names) })
		h.switchReadReplicas(true)
		for _, name := range names {
			h.awaitReadReplicas(name, 2)
		}
		var serial uint64
		for turn := 0; ; turn++ {
			var batch []command.Command
			for range 32 {
				serial++
				batch = append(batch, put(serial, 4000))
			}
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			_, _, err := h.node("n1").Propose(ctx, cloakroom.ShardID(turn%4), batch)
			cancel()
			if errors.Is(err, cloakroom.ErrMemoryFull) {
				break
			} else if err != nil {
				t.Fatal(err)
			}
			advance(10 * time.Millisecond)
		}
		for _, name := range names {
			if running, _ := h.readReplicas(name); len(running) > 0 {
				t.Errorf("a deposit was refused while %s had read replicas", name)
			}
		}
		_, limit := h.node("n1").memory.Arena().Free()
		if stored, room := int64(serial)*4000/2, placement.Room(limit, 4); stored < room*8/10 {
			t.Errorf("a node holds %d of %d bytes", stored, room)
		}
		epoch := h.node("n1").Directory().Epoch
		advance(70 * time.Second)
		for _, s := range h.node("n1").Directory().Shards {
			if len(s.ReadReplicas) > 0 || s.Changed > epoch {
				t.Errorf("shard %d has changed since: %+v", s.ID, s)
			}
		}
	})
}

package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/securemem"
)

// memoryCluster is a cluster on disk whose nodes can get another memory, or wrapped machines, when they start.
type memoryCluster struct {
	*testCluster
	memories map[string]*securemem.Memory
	wrap     func(id cloakroom.ShardID, m stateMachine) Machine
	serial   uint64
}

func newMemoryCluster(t *testing.T, shards int, limits map[string]int64, change func(*nodeConfig)) *memoryCluster {
	c, disks, spare := &memoryCluster{}, newCrashDisks(t), map[string]*securemem.Memory{}
	for name, limit := range limits {
		spare[name] = limitedMemory(t, limit)
	}
	c.testCluster = newTestCluster(t, 3, shards, func(name string, cfg *nodeConfig) {
		disks.change(name, cfg)
		cfg.Settings.ForgetSec, cfg.Network.Listen = forgetSeconds, "127.0.0.1:700"+name[1:]
		if memory := c.memories[name]; memory != nil {
			cfg.RecordMemory = memory.Arena().Free
			cfg.Machine = func(cloakroom.ShardID) (Machine, error) {
				return StateMachine(StateConfig{Slab: memory.Arena().NewSlab("shard")})
			}
		}
		if plain, wrap := cfg.Machine, c.wrap; wrap != nil {
			cfg.Machine = func(id cloakroom.ShardID) (Machine, error) {
				m, err := plain(id)
				if err != nil {
					return nil, err
				}
				return wrap(id, m.(stateMachine)), nil
			}
		}
		if change != nil {
			change(cfg)
		}
	})
	c.memories = spare // from the next start on
	return c
}

// fill adds so many batches of 32 subjects and 125 KiB to each shard.
func (c *memoryCluster) fill(batches int) {
	c.t.Helper()
	for i := range batches * c.shards {
		var batch []command.Command
		for range 32 {
			c.serial++
			batch = append(batch, put(c.serial, 4000))
		}
		if _, _, err := c.node("n1").Propose(c.t.Context(), cloakroom.ShardID(i%c.shards), batch); err != nil {
			c.t.Fatal(err)
		}
	}
}

// votes lists the shards in which a node votes.
func (c *memoryCluster) votes(node string) (shards []int) {
	for i, s := range c.node("n1").Directory().Shards {
		if slices.ContainsFunc(s.Replicas, func(r directory.ReplicaInfo) bool { return r.Node == node && r.State == directory.Voter }) {
			shards = append(shards, i)
		}
	}
	return shards
}

// depositFor deposits into every shard for a while, and fails the test at the first refusal.
func (c *memoryCluster) depositFor(d time.Duration) {
	c.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); advance(250 * time.Millisecond) {
		c.serial++
		if err := c.node("n1").depositWithRetry(c.t.Context(), cloakroom.ShardID(int(c.serial)%c.shards), c.serial, "small"); err != nil {
			c.t.Fatal(err)
		}
	}
}

// A replica used to get its vote while it was 64 entries behind. And two successors that failed ended all balancing.
func TestAMoveThatFailsGetsNoVoteAndBlocksNoOther(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newMemoryCluster(t, 4, nil, nil)
		c.fill(1)
		var fails atomic.Pointer[error]
		fails.Store(new(errors.New("a fault")))
		c.wrap = func(id cloakroom.ShardID, m stateMachine) Machine {
			if id < 2 {
				return failingState{m, &fails}
			}
			return m
		}
		c.start("n4")
		c.await("the other shards move", func() (bool, string) {
			if got := c.votes("n4"); len(got) > 0 && got[0] < 2 {
				t.Fatalf("n4 votes in %v", got)
			}
			return len(c.votes("n4")) == 2, fmt.Sprint(c.votes("n4"))
		})
		fails.Store(nil)
		c.await("the move is tried again", func() (bool, string) { return len(c.votes("n4")) == 3, fmt.Sprint(c.votes("n4")) })
	})
}

func TestANewReplicaNeedsRoomForItsSearchIndex(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var each atomic.Int64
		each.Store(128 << 10)
		c := newMemoryCluster(t, 1, map[string]int64{"n4": 4 << 20}, func(cfg *nodeConfig) {
			cfg.IndexBytes, cfg.IndexSize = func(*directory.Schema) int64 { return each.Load() }, func() int64 { return 0 }
		})
		c.fill(1)
		c.start("n4")
		c.order("n1", &directory.Command{DrainNode: &directory.DrainNode{Name: "n3"}})
		advance(3 * time.Second)
		if s, _ := c.node("n1").DrainStatus("n3"); s.Shortage.Bytes < 4<<20 || len(c.votes("n4")) > 0 {
			t.Fatalf("got %+v", s)
		}
		each.Store(0)
		c.await("the drain goes on", func() (bool, string) { return len(c.votes("n3")) == 0, "n3 votes" })
	})
}

// The replica that did not fit used to keep its memory, and to fill it again at each attempt.
func TestANodeThatReturnsTooSmallStopsNoDeposits(t *testing.T) {
	if testing.Short() {
		t.Skip("long: writes 10 MiB to each of four nodes")
	}
	inBubble(t, func(t *testing.T) {
		c := newMemoryCluster(t, 2, map[string]int64{"n3": 19 << 19}, nil)
		c.fill(39)
		c.kill("n3")
		n3 := c.start("n3")
		advance(10 * time.Second)
		c.depositFor(20 * time.Second)
		if !n3.OutOfMemory() || len(c.votes("n3")) != 2 {
			t.Fatalf("n3 votes in %v, and warns of %v", c.votes("n3"), n3.OwnState().Warnings)
		}
		c.start("n4")
		c.await("the new node takes over", func() (bool, string) { return !n3.OutOfMemory(), fmt.Sprint(c.votes("n4")) })
		c.awaitTolerance(1)
	})
}

// watchedState calls before when it is about to load a snapshot.
type watchedState struct {
	stateMachine
	before func()
}

func (m watchedState) Restore(r io.Reader) error {
	m.before()
	return m.stateMachine.Restore(r)
}

// A snapshot is loaded beside the old state, which used to take the reserve of a node that came back.
func TestASnapshotDoesNotTakeTheReserve(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newMemoryCluster(t, 1, map[string]int64{"n3": 4 << 20}, nil)
		cutLogs := func() {
			c.depositFor(time.Second)
			advance(2 * forgetSeconds * time.Second)
		}
		c.fill(11)
		cutLogs()
		c.kill("n3")
		cutLogs()
		var loads atomic.Int32
		c.wrap = func(_ cloakroom.ShardID, m stateMachine) Machine {
			return watchedState{m, func() {
				if loads.Add(1); m.Size() > 1<<20 {
					t.Error("a second state is built beside the first")
				}
			}}
		}
		n3 := c.start("n3")
		c.await("it has caught up", func() (bool, string) {
			s := n3.Status()
			return s.Shards[0].Subjects == int(c.serial) && n3.Lags(context.Background()) == "", describe(&s)
		})
		if loads.Load() != 2 || len(n3.OwnState().Warnings) > 0 {
			t.Errorf("%d snapshots were loaded, want its own and the leader's; it warns of %v", loads.Load(), n3.OwnState().Warnings)
		}
	})
}

func TestANodeWithNoRoomForItsReplicasCountsAsCaughtUp(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newMemoryCluster(t, 1, map[string]int64{"n4": 1 << 20}, nil)
		c.fill(5)
		c.kill("n3")
		c.order("n1", &directory.Command{RemoveNode: &directory.RemoveNode{Name: "n3", Dead: true}})
		n4 := c.start("n4")
		c.await("it has nothing to wait for", func() (bool, string) { return n4.Lags(t.Context()) == "", n4.Lags(t.Context()) })
		if len(c.votes("n4")) > 0 {
			t.Error("n4 has got the shard")
		}
	})
}

func TestDrainStatusAndDepositErrorsAccountForPendingCompaction(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var free, reclaimable atomic.Int64
		free.Store(64 << 20)
		c := newMemoryCluster(t, 1, nil, func(cfg *nodeConfig) {
			cfg.RecordMemory, cfg.Reclaimable = func() (int64, int64) { return free.Load(), 64 << 20 }, reclaimable.Load
		})
		c.fill(1)
		free.Store(0)
		c.start("n4")
		n1 := c.node("n1")
		if err := n1.Drain(t.Context(), "n3", false, false); err != nil {
			t.Fatal(err)
		}
		awaitDrain := func(done bool, stuck int) {
			c.await("the drain has that status", func() (bool, string) {
				s, _ := n1.DrainStatus("n3")
				return s.Done == done && len(s.Stuck) == stuck, fmt.Sprintf("%+v", s)
			})
		}
		awaitDrain(true, 1)
		reclaimable.Store(32 << 20)
		awaitDrain(false, 0)
		_, _, err := n1.Propose(t.Context(), 0, []command.Command{put(1000, 4000)})
		if !errors.Is(err, cloakroom.ErrMemoryFull) || !strings.Contains(err.Error(), "compaction") {
			t.Errorf("a deposit got %v", err)
		}
		free.Store(reclaimable.Swap(0))
		awaitDrain(true, 0)
	})
}

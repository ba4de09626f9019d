package cluster

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk/disktest"
)

// inMemoryFirst founds a cluster whose nodes have disks, but keep their shards in memory.
func inMemoryFirst(t *testing.T, nodes, shards int) (*crashDisks, *testCluster) {
	t.Helper()
	c := newCrashDisks(t)
	h := newTestCluster(t, nodes, shards, func(name string, cfg *nodeConfig) {
		c.change(name, cfg)
		cfg.Settings.RecoveryMode = "none"
	})
	c.settle(h)
	return c, h
}

// continuous switches the cluster to keeping its logs on disk.
func (h *testCluster) continuous() {
	h.t.Helper()
	settings := h.node("n1").Directory().Settings
	settings.RecoveryMode = directory.Continuous
	h.order("n1", &directory.Command{SetSettings: &settings})
}

func (h *testCluster) awaitDurable() {
	h.t.Helper()
	h.await("every log is on disk", func() (bool, string) {
		for _, s := range h.node("n1").Directory().Shards {
			for _, r := range s.Replicas {
				if !r.Durable {
					return false, r.ID + " on " + r.Node + " is in memory"
				}
			}
		}
		return true, ""
	})
}

// For a while the disks cannot store a replica's state. The replica that was stopped for the move keeps its state in memory and tries
// again. No subject is lost, even on a single node.
func TestNobodyIsLostWhenNoLogCanBeMoved(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestAClusterGetsItsLogsOntoTheDisks")
	}
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c, h := inMemoryFirst(t, nodes, 1)
				if err := h.node("n1").depositWithRetry(t.Context(), 0, 7, "from before"); err != nil {
					t.Fatal(err)
				}
				refused := make(chan struct{}, 1)
				for _, fs := range c.disks {
					fs.Before(func(op disktest.Op) error {
						if op.Kind != disktest.Write || !strings.HasPrefix(op.Path, "/shards/") || !strings.Contains(op.Path, ".snap") {
							return nil
						}
						select {
						case refused <- struct{}{}:
						default:
						}
						return syscall.ENOSPC
					})
				}
				h.continuous()
				<-refused
				<-time.After(30 * time.Second) // in the bubble
				for _, fs := range c.disks {
					fs.Before(nil)
				}
				h.awaitDurable()
				if got, err := h.node("n1").readLinearizable(t.Context(), 0, 7); err != nil || got != "from before" {
					t.Errorf("reads %q, %v", got, err)
				}
			})
		})
	}
}

// The power fails when only one replica's log has moved to disk. The shard is not durable yet, so it starts over.
func TestAShardAcceptsWritesAfterAPowerCutWhileItsLogsMoveToDisk(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c, h := inMemoryFirst(t, 3, 1)
		h.continuous()
		h.await("one log is on disk", func() (bool, string) {
			for _, r := range h.node("n1").Directory().Shards[0].Replicas {
				if r.Durable {
					t.Fatal("one is durable before the others are")
				}
				if r.Kept {
					return true, ""
				}
			}
			return false, "all are in memory"
		})
		c.cut(h, func(int) int { return 0 })
		h.startAll("n1", "n2", "n3")
		if t.Failed() {
			return
		}
		h.awaitTolerance(1)
		h.awaitDurable()
		if err := h.node("n2").depositWithRetry(t.Context(), 0, 8, "after"); err != nil {
			t.Error(err)
		}
	})
}

// A cluster moves its shards' logs from memory to disk under load, without creating a replica. A power cut
// afterwards shows that no subject was lost.
func TestAClusterGetsItsLogsOntoTheDisks(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const shards = 2
		c, h := inMemoryFirst(t, 3, shards)
		n1 := h.node("n1")
		if err := n1.depositWithRetry(t.Context(), 0, 7, "from before"); err != nil {
			t.Fatal(err)
		}
		before := n1.Directory().Shards
		stop := h.writers(shards, 1<<20)
		h.continuous()
		h.awaitDurable()
		h.awaitTolerance(1)
		for i, s := range n1.Directory().Shards {
			for _, r := range s.Replicas {
				if _, _, there := replicaIn(before[i].Replicas, r.ID); !there {
					t.Errorf("shard %d has a new replica: %+v", i, r)
				}
			}
		}
		said := stop()
		c.cut(h, func(int) int { return 0 }) // only what was durable
		h.startAll("n1", "n2", "n3")
		if t.Failed() {
			return
		}
		h.awaitTolerance(1)
		said[7] = "from before"
		for serial, value := range said {
			shard := cloakroom.ShardID(serial % shards)
			if serial == 7 {
				shard = 0
			}
			if got, err := h.node("n2").readLinearizable(t.Context(), shard, serial); err != nil || got != value {
				t.Fatalf("of %d acknowledged, %d is %q (%v)", len(said), serial, got, err)
			}
		}
		settings := h.node("n1").Directory().Settings
		settings.RecoveryMode = "none"
		if err := h.node("n1").Order(t.Context(), &directory.Command{SetSettings: &settings}); err == nil {
			t.Error("there is a way back")
		}
	})
}

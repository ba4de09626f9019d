package cluster

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
)

// When its leader's disk is nearly full, a shard accepts erasures but no deposits, to keep the space for erasures. The node logs
// that.
func TestANearlyFullDiskTakesNoDeposits(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCrashDisks(t)
		h := newTestCluster(t, 1, 1, c.change)
		n1 := h.node("n1")
		if err := n1.depositWithRetry(t.Context(), 0, 1, "before"); err != nil {
			t.Fatal(err)
		}
		c.disks["n1"].SetFree(100 << 20)
		h.await("the disk is full", func() (bool, string) {
			return n1.groups.Group(1).Member().Replica.Full(), "it has room"
		})
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if err := n1.deposit(ctx, 0, 2, "during"); err == nil || errors.Is(err, cloakroom.ErrOutcomeUnknown) || ctx.Err() != nil {
			t.Errorf("a deposit: got %v, want an error immediately", err)
		}
		erase := put(1, 0)
		erase.Kind, erase.Fields[0].Record = command.Erase, nil
		if results, _, err := n1.Propose(ctx, 0, []command.Command{erase}); err != nil || results[0].Code != command.Erased {
			t.Errorf("an erasure: %+v, %v", results, err)
		}
		c.disks["n1"].SetFree(1 << 40)
		h.await("the disk has room", func() (bool, string) {
			return !n1.groups.Group(1).Member().Replica.Full() && !n1.groups.DiskNearlyFull(), "it is full" // each replica checks its disk separately
		})
		if err := n1.depositWithRetry(t.Context(), 0, 3, "after"); err != nil {
			t.Error(err)
		}
	})
}

func TestAFullNodeErasesFieldsAndReplacesValues(t *testing.T) {
	for name, test := range map[string]struct {
		disk     uint64
		memory   int64 // free of 32 MiB, with a reserve of 3.2
		replaces bool
	}{
		"memory nearly full": {1 << 40, 3 << 20, true}, "memory full": {1 << 40, 1 << 20, false},
		"disk nearly full": {200 << 20, 20 << 20, true}, "disk full": {100 << 20, 20 << 20, false},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newCrashDisks(t)
				var free atomic.Int64
				free.Store(20 << 20)
				h := newTestCluster(t, 1, 1, func(name string, cfg *nodeConfig) {
					c.change(name, cfg)
					cfg.RecordMemory = func() (int64, int64) { return free.Load(), 32 << 20 }
				})
				n1, value := h.node("n1"), strings.Repeat("x", 64)
				if err := n1.depositWithRetry(t.Context(), 0, 1, value); err != nil {
					t.Fatal(err)
				}
				free.Store(test.memory)
				c.disks["n1"].SetFree(test.disk)
				h.await("a larger value is refused", func() (bool, string) {
					value += strings.Repeat("x", 16)
					return errors.Is(n1.deposit(t.Context(), 0, 1, value), cloakroom.ErrMemoryFull), "it was taken"
				})
				if err := n1.deposit(t.Context(), 0, 1, value[16:]); (err == nil) != test.replaces {
					t.Errorf("a value of the same size: got %v, want it stored: %t", err, test.replaces)
				}
				removal := put(1, 0)
				removal.Kind, removal.Fields[0].Record = command.Merge, nil
				if results, _, err := n1.Propose(t.Context(), 0, []command.Command{removal}); err != nil || results[0].Code != command.Merged {
					t.Errorf("the erasure of a field: %+v, %v", results, err)
				}
			})
		})
	}
}

package cluster

import (
	"context"
	"errors"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
)

// With little room left on the disk of the node that leads it, a shard takes in erasures
// and no deposits: what is left is for the erasures. The log says so.
func TestANearlyFullDiskTakesNoDeposits(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCellar(t)
		h := newHouse(t, 1, 1, c.change)
		n1 := h.node("n1")
		if err := n1.surely(t.Context(), 0, 1, "before"); err != nil {
			t.Fatal(err)
		}
		c.disks["n1"].SetFree(100 << 20)
		h.await("the disk is full", func() (bool, string) {
			return n1.group(1).member.Load().replica.Full(), "it has room"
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
			return !n1.group(1).member.Load().replica.Full() && !n1.crowded(), "it is full" // each replica looks by itself
		})
		if err := n1.surely(t.Context(), 0, 3, "after"); err != nil {
			t.Error(err)
		}
	})
}

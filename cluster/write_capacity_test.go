package cluster

import (
	"errors"
	"testing"

	"cloakroom"
	"cloakroom/cluster/command"
)

// One node with a nearly full disk blocks no deposits, because other nodes take over its shards. If too many disks are nearly full,
// the remaining space is kept for erasures.
func TestDepositsStopOnlyIfTooManyDisksAreNearlyFull(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCrashDisks(t)
		h := newTestCluster(t, 3, 2, func(name string, cfg *nodeConfig) {
			c.change(name, cfg)
			cfg.rewire = nil // enables the balancing of leaders
		})
		c.settle(h)
		full, others := h.leaderOf(0)
		free := func(name string, room uint64) { c.disks[name].SetFree(room) }
		leadsNothing := func(name string) {
			h.await(name+" leads nothing", func() (bool, string) {
				return len(h.node(name).groups.LedGroupIDs()) == 0, describe(new(h.node(name).Status()))
			})
		}
		free(full, 100<<20)
		leadsNothing(full)
		h.node(full).addDomain(t, "research")
		if err := h.node(full).depositWithRetry(t.Context(), 0, 1, "one disk is full"); err != nil {
			t.Error(err)
		}

		free(others[0], 100<<20)
		leadsNothing(others[0])
		h.await("a deposit is refused", func() (bool, string) {
			err := h.node(others[1]).deposit(t.Context(), 0, 2, "two disks are full")
			return errors.Is(err, cloakroom.ErrMemoryFull), "it was taken"
		})
		erase := subject(1, "")
		erase.Kind, erase.Fields[0].Record = command.Erase, nil
		if _, _, err := h.node(full).Propose(t.Context(), 0, []command.Command{erase}); err != nil {
			t.Errorf("an erasure: %v", err)
		}
		free(full, 1<<40)
		h.await("there is room again", func() (bool, string) {
			err := h.node(others[1]).deposit(t.Context(), 0, 3, "one disk is full")
			return err == nil, "it was refused"
		})
	})
}

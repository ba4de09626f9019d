package cluster

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
)

// A new leader of the directory does not know which nodes hold view leases from its predecessor. It asks all possible holders instead
// of waiting for those leases to expire.
func TestANewDirectoryLeaderSettlesAViewWithoutWaitingOutOldLeases(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 3, 1, nil)
		h.await("the lead of the directory moves", func() (bool, string) {
			from := h.node(h.directoryLeader())
			for _, name := range h.names() {
				if name != from.name {
					err := from.reconciler.TransferToVoter(t.Context(), from.groups.Dir, h.node(name).groups.Dir.Member().Self.ID)
					return err == nil, "not handed over"
				}
			}
			return false, "alone"
		})
		n1 := h.node("n1")
		ctx, cancel := context.WithTimeout(t.Context(), n1.local.ViewLength()/2)
		defer cancel()
		if err := n1.SettleView(ctx, n1.Directory().Epoch); err != nil {
			t.Errorf("the new leader waits for leases that it could ask about: %v", err)
		}
	})
}

// settleTimes makes a change in the directory and one in a shard, and returns how long their barriers take.
func settleTimes(t *testing.T, n *testNode) (view, shard time.Duration) {
	t.Helper()
	result, err := n.ProposeDirectory(t.Context(), &directory.Command{NextSealing: &directory.NextSealing{}})
	if err != nil {
		t.Fatal(err)
	}
	s, err := n.groups.Shard(0)
	if err != nil {
		t.Fatal(err)
	}
	begin := time.Now()
	if err := n.Settle(t.Context(), cloakroom.Index{Generation: s.Generation.Load(), Index: 1}); err != nil {
		t.Fatal(err)
	}
	shard = time.Since(begin)
	if err := n.SettleView(t.Context(), result.Epoch); err != nil {
		t.Fatal(err)
	}
	return time.Since(begin), shard
}

func TestTheOnlyMemberWaitsForNoLeaseAfterARestart(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCrashDisks(t)
		h := newTestCluster(t, 1, 1, c.change)
		c.settle(h)
		h.kill("n1")
		if view, shard := settleTimes(t, h.start("n1")); view > time.Second {
			t.Errorf("the barriers took %v, of which the shard's took %v", view, shard)
		}
	})
}

func TestTheOnlyMemberWaitsForAFormerMemberOnce(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCrashDisks(t)
		h := newTestCluster(t, 2, 1, c.change)
		c.settle(h)
		length := h.node("n1").local.ViewLength()
		restart := func() time.Duration {
			h.kill("n1")
			view, _ := settleTimes(t, h.start("n1"))
			return view
		}
		h.order("n1", &directory.Command{RemoveNode: &directory.RemoveNode{Name: "n2", Dead: true}})
		h.await("n2 has no replica", func() (bool, string) {
			view := h.node("n1").Directory()
			return len(view.Directory.Replicas)+len(view.Shards[0].Replicas) == 2, fmt.Sprint(view.Directory.Replicas, view.Shards[0].Replicas)
		})
		h.kill("n2")
		if took := restart(); took < length/2 {
			t.Errorf("the barrier took %v, although the removed node may still have a lease", took)
		}
		h.await("the leases of n2 are recorded as expired", func() (bool, string) {
			text, err := c.disks["n1"].ReadFile("/former")
			return strings.HasPrefix(string(text), "1 n2 "), fmt.Sprint(err)
		})
		if took := restart(); took > time.Second {
			t.Errorf("the barrier took %v, long after the removal", took)
		}
	})
}

func TestOneOfTwoMembersWaitsForItsEarlierLeaseAfterARestart(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCrashDisks(t)
		h := newTestCluster(t, 2, 1, c.change)
		c.settle(h)
		h.awaitLeases()
		h.kill("n1")
		n1 := h.start("n1")
		if view, _ := settleTimes(t, n1); view < n1.local.ViewLength()/2 {
			t.Errorf("the barrier took only %v", view)
		}
	})
}

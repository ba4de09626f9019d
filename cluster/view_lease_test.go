package cluster

import (
	"fmt"
	"testing"
	"time"

	"cloakroom/cluster/directory"
)

// When the directory loses its quorum, the shards keep working. Every node uses its view until the view's lease expires, and no
// longer.
func TestAViewOutlivesItsQuorumByOneLease(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var broken brokenDirectories
		h := newTestCluster(t, 3, 2, func(name string, cfg *nodeConfig) {
			cfg.Settings.LeaseMillis = 1000
			broken.change(name, cfg)
		})
		usable := 9 * time.Second // of ten leases
		fresh := func(name string) bool { n := h.node(name); return !n.Stale(n.LeasedView(), 0) }
		for _, name := range h.names() {
			if !fresh(name) || h.node(name).Status().View.Valid > usable {
				t.Fatalf("%s: %+v", name, h.node(name).Status().View)
			}
		}
		// Two of three replicas of the directory fail at the next command. They
		// can't be replaced: that would take a majority.
		var spared string
		for _, name := range h.names() {
			if m, _ := h.node(name).groups.Dir.Lead(); m != nil {
				spared = name
			}
		}
		for _, name := range h.names() {
			if name != spared {
				broken.add(h.node(name).groups.Dir.Member())
			}
		}
		begin := time.Now()
		h.node("n1").ProposeDirectory(t.Context(), &directory.Command{NextSealing: &directory.NextSealing{}}) // the directory fails at this command, whatever its result
		write := func(name string, serial uint64) {
			t.Helper()
			for shard := range h.node(name).Directory().Shards {
				if err := h.node(name).depositWithRetry(t.Context(), h.node(name).Directory().Shards[shard].ID, serial, "value"); err != nil {
					t.Fatalf("%v after the loss, %s: %v", time.Since(begin), name, err)
				}
			}
		}
		serial := uint64(0)
		over := map[string]time.Duration{}
		h.await("every view is over", func() (bool, string) {
			<-time.After(50 * time.Millisecond)
			for _, name := range h.names() {
				serial++
				write(name, serial)
				if _, seen := over[name]; !seen && !fresh(name) {
					over[name] = time.Since(begin)
				}
			}
			return len(over) == 3, fmt.Sprint(over)
		})
		for name, after := range over {
			// A lease is renewed six times per length, so most of it was left when the directory failed.
			if after < usable-4*time.Second || after > usable+slack {
				t.Errorf("%s went by its view for %v", name, after)
			}
		}
		t.Logf("gone by for %v, %d writes meanwhile", over, 2*serial)
	})
}

// A view barrier takes one round trip while all nodes are up. If one is down, the barrier waits for its lease to expire.
func TestAViewBarrierWaitsForADeadNodesLeaseToExpire(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 3, 1, func(_ string, cfg *nodeConfig) { cfg.Settings.LeaseMillis = 1000 })
		change := func() time.Duration {
			t.Helper()
			result, err := h.node("n1").ProposeDirectory(t.Context(), &directory.Command{NextSealing: &directory.NextSealing{}})
			if err != nil {
				t.Fatal(err)
			}
			begin := time.Now()
			if err := h.node("n1").SettleView(t.Context(), result.Epoch); err != nil {
				t.Fatal(err)
			}
			return time.Since(begin)
		}
		change() // a new leader may have to wait for the grants of the one before
		quick := func() (bool, string) {
			took := change()
			return took < 3*time.Second, took.String()
		}
		h.await("a change is in force soon while all are there", quick)
		if leader, _ := h.node("n1").groups.Dir.Lead(); leader == nil {
			t.Fatal("n1 does not lead the directory")
		}
		h.kill("n3")
		took := change()
		if took < time.Second || took > 11*time.Second+slack {
			t.Errorf("with one gone: %v", took)
		}
		h.await("a change is in force soon once the dead are waited out", quick)
	})
}

package cluster

import (
	"sync"
	"testing"
	"time"

	"cloakroom/cluster/directory"
)

// diskSpeeds gives each node of a test cluster a disk whose check takes a time that the test sets.
type diskSpeeds struct {
	disks  *crashDisks
	delays sync.Map // :: node → time.Duration
}

func newClusterWithDiskSpeeds(t *testing.T, nodes, shards int) (*testCluster, *diskSpeeds) {
	d := &diskSpeeds{disks: newCrashDisks(t)}
	h := newTestCluster(t, nodes, shards, func(name string, cfg *nodeConfig) {
		d.disks.change(name, cfg)
		cfg.rewire = nil // with balancing
		cfg.Disk.Check = func() error {
			if delay, set := d.delays.Load(name); set {
				<-time.After(delay.(time.Duration))
			}
			return nil
		}
	})
	h.awaitBalance(h.names()...)
	return h, d
}

func (h *testCluster) drain(name string, leadersOnly bool) {
	h.t.Helper()
	h.order(name, &directory.Command{DrainNode: &directory.DrainNode{Name: name, LeadersOnly: leadersOnly}})
}

func (h *testCluster) wantLeads(name string, want int) {
	h.t.Helper()
	if led := h.node(name).groups.LedGroupIDs(); len(led) != want {
		h.t.Fatalf("%s leads the groups %v, want %d", name, led, want)
	}
}

// The balancer offered a group to the same node in every tick, although that node was slow and never got it. And with
// no other node left, the drain waited for ever.
func TestADrainMovesLeadersToASlowNodeOnlyIfNoOtherCanLead(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h, disks := newClusterWithDiskSpeeds(t, 3, 2)
		disks.delays.Store("n2", time.Second/2)
		advance(10 * time.Second)
		h.drain("n1", true)
		advance(5 * time.Second)
		h.wantLeads("n3", 3)

		h.drain("n3", true)
		advance(5 * time.Second)
		_, term := h.node("n2").groups.Dir.Lead()
		for range 12 { // longer than the time between two tests of the links
			h.wantLeads("n2", 3)
			advance(time.Second)
		}
		_, now := h.node("n2").groups.Dir.Lead()
		if s, err := h.node("n1").DrainStatus("n3"); err != nil || !s.Done || now != term {
			t.Errorf("got %+v and %v, and the directory went from term %d to %d", s, err, term, now)
		}

		h.order("n1", &directory.Command{DrainNode: &directory.DrainNode{Name: "n1", Cancel: true}})
		advance(5 * time.Second)
		h.wantLeads("n1", 3)
	})
}

func TestOnlyNodesWithAVoteDecideWhoIsSlow(t *testing.T) {
	if testing.Short() {
		t.Skip("long: seven nodes")
	}
	t.Run("dead and replaced", func(t *testing.T) {
		inBubble(t, func(t *testing.T) {
			h, disks := newClusterWithDiskSpeeds(t, 4, 2)
			h.kill("n4")
			advance(h.node("n1").Directory().Settings.DeadAfter())
			h.await("n4 is replaced", func() (bool, string) { return h.node("n1").Directory().Holds("n4") == 0, "" })
			disks.delays.Store("n2", time.Second/2)
			advance(15 * time.Second)
			h.wantLeads("n2", 0)
		})
	})
	t.Run("drained", func(t *testing.T) {
		inBubble(t, func(t *testing.T) {
			h, disks := newClusterWithDiskSpeeds(t, 7, 3)
			for _, name := range []string{"n4", "n5", "n6", "n7"} {
				h.drain(name, false)
				h.await(name+" is empty", func() (bool, string) { return h.node("n1").Directory().Holds(name) == 0, "" })
			}
			for _, name := range []string{"n1", "n2", "n3"} {
				disks.delays.Store(name, 60*time.Millisecond)
			}
			advance(15 * time.Second)
			for name, state := range h.node("n1").States(t.Context()) {
				if len(state.Warnings) > 0 {
					t.Errorf("%s is as quick as all that vote, and warns: %v", name, state.Warnings)
				}
			}
		})
	})
}

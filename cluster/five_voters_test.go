package cluster

import (
	"fmt"
	"testing"
	"time"

	"cloakroom/cluster/directory"
)

// awaitDirectoryVoters waits until every node sees that many voters, all of them alive.
func (h *testCluster) awaitDirectoryVoters(count int) {
	h.t.Helper()
	h.await(fmt.Sprintf("the directory has %d voters", count), func() (bool, string) {
		for _, name := range h.names() {
			s, voters := h.node(name).Status(), 0
			for _, m := range s.Directory.Members {
				if m.State != directory.Preparing {
					voters++
				}
			}
			if !s.Ready || voters != count || s.Directory.Tolerates != (count-1)/2 {
				return false, name + ": " + describe(&s)
			}
		}
		return true, ""
	})
}

func newFiveNodes(t *testing.T) *testCluster {
	h := newTestCluster(t, 5, 1, func(_ string, cfg *nodeConfig) { cfg.Settings.DeadAfterSec = 10 })
	h.awaitDirectoryVoters(5)
	return h
}

// With three voters, the loss of two of the first three nodes stopped every request.
func TestTheDirectoryOfFiveNodesSurvivesAnyTwo(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newFiveNodes(t)
		h.kill("n1")
		h.kill("n2")
		n5 := h.node("n5")
		advance(4 * time.Second)
		n5.addDomain(t, "without-two")
		if safe, _ := n5.CanStop("n3"); safe {
			t.Error("a third node is safe to stop")
		}
		h.await("the dead lose their votes", func() (bool, string) {
			s := n5.Status()
			return s.Directory.Tolerates == 1, describe(&s)
		})
		advance(time.Minute)
		if n5.Stale(n5.LeasedView(), 0) {
			t.Error("the view has lost its lease")
		}
	})
}

func TestTheDirectoryGoesBackToThreeVoters(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newFiveNodes(t)
		h.order("n5", &directory.Command{DrainNode: &directory.DrainNode{Name: "n1"}})
		h.awaitDirectoryVoters(3)
		h.order("n5", &directory.Command{DrainNode: &directory.DrainNode{Name: "n1", Cancel: true}})
		h.awaitDirectoryVoters(5)
		h.kill("n2")
		h.order("n5", &directory.Command{RemoveNode: &directory.RemoveNode{Name: "n2", Dead: true}})
		h.awaitDirectoryVoters(3)
		h.start("n6")
		h.awaitDirectoryVoters(5)
	})
}

package node_test

import (
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"cloakroom/cluster/directory"
)

func (h *testNode) awaitSafeToStop(name string) {
	h.t.Helper()
	await(h.t, name+" is safe to stop", func() bool { return h.reasonsNotToStop(name) == "" })
}

func TestAYesForOneNodeHoldsBackTheOthersUntilItHasRestarted(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 3, disk: "continuous"})
		s.nodes["n2"].awaitSafeToStop("n2")
		for _, at := range s.list() {
			if got := at.reasonsNotToStop("n3"); !strings.HasPrefix(got, "n2 was reported as safe to stop") {
				t.Errorf("%s about n3: %q", at.cfg.Name, got)
			}
			if got := at.reasonsNotToStop("n2"); got != "" {
				t.Errorf("%s about n2 again: %q", at.cfg.Name, got)
			}
		}
		asked := time.Now()
		s.restart(s.nodes["n2"]).waitReady()
		s.awaitSafeToStop("n3")
		if waited := time.Since(asked); waited >= directory.StopWindow {
			t.Errorf("the restart has not ended the stop: %v", waited)
		}
	})
}

func TestOfSimultaneousQuestionsOneGetsAYes(t *testing.T) {
	if testing.Short() {
		t.Skip("long: three nodes run for minutes")
	}
	bubble(t, func(t *testing.T) {
		nodes := newCluster(t, options{nodes: 3, disk: "continuous"}).list()
		nodes[0].awaitSafeToStop("n1")
		random := rand.New(rand.NewPCG(1, 2))
		for round := range 6 {
			<-time.After(directory.StopWindow) // no stop has followed the last yes
			answers := make([]string, len(nodes))
			var all sync.WaitGroup
			for i, about := range nodes {
				at := nodes[random.IntN(len(nodes))]
				all.Go(func() { answers[i] = at.reasonsNotToStop(about.cfg.Name) })
			}
			all.Wait()
			if strings.Count(strings.Join(answers, "\n"), "was reported as safe to stop") != len(nodes)-1 {
				t.Errorf("round %d: want one yes, and got the reasons %q", round, answers)
			}
		}
	})
}

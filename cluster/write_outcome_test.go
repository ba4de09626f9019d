package cluster

import (
	"context"
	"sync"
	"testing"
	"time"

	"cloakroom/cluster/command"
)

// A write that was in flight during a leader change used to end with an unknown outcome, although the next leader had applied it.
func TestAWriteLearnsItsOutcomeAfterALeaderChange(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var mu sync.Mutex
		gates := make(map[string]chan struct{}) // :: node → its log writes block until this is closed
		h := newTestCluster(t, 3, 1, func(name string, cfg *nodeConfig) {
			cfg.rewire = slowStores(func(group string) {
				mu.Lock()
				gate := gates[name]
				mu.Unlock()
				if gate != nil && group == "shard 0" {
					<-gate
				}
			})
		})
		leader, others := h.leaderOf(0)
		gate := make(chan struct{})
		mu.Lock()
		for _, name := range others {
			gates[name] = gate
		}
		mu.Unlock()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		answer := make(chan error, 1)
		go func() { // ends with ctx
			results, _, err := h.node(leader).Propose(ctx, 0, []command.Command{put(1, 10)})
			if err == nil {
				err = results[0].Err(command.Put)
			}
			answer <- err
		}()
		h.await("the lead is lost", func() (bool, string) { return !h.node(leader).Leads(0), "" })
		close(gate)
		if err := <-answer; err != nil {
			t.Errorf("it was carried out: got %v", err)
		}
	})
}

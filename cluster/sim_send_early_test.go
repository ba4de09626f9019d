package cluster

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"cloakroom/cluster/replica"
	"cloakroom/internal/test/simnet"
)

// drawPowerCutDuringSync cuts a leader's power while it syncs an entry that one follower has stored. The leader then
// returns beside the other follower, which has never seen that entry.
func drawPowerCutDuringSync(d *rand.Rand, _ int) simFault {
	return drawScene(d, "a power cut while a leader syncs", 8*time.Second, func(s *simScene) func() {
		ahead, behind := s.others[0], s.others[1]
		s.leave(behind, simnet.Swallow)
		resume := slowDisks(time.Second, s.leader)
		s.put(between(s.d, 20*time.Millisecond, 300*time.Millisecond))
		s.leader.crash(simnet.Silent)
		resume()
		s.back(behind)
		s.leave(ahead, simnet.Swallow)
		if s.leader.alive() == nil {
			s.leader.start(false)
		}
		s.w.burst(s.subject, 8*time.Second, func(*simNode) bool { return true })
		return func() { s.back(ahead) }
	})
}

// drawAnswerForFewerEntries delays raft's requests to a follower until they have more entries than its early request
// had. The leader then loses its power.
func drawAnswerForFewerEntries(d *rand.Rand, _ int) simFault {
	return drawScene(d, "an early request with fewer entries", 6*time.Second, func(s *simScene) func() {
		late, other := s.others[0], s.others[1]
		s.w.net.SetCut(late.name, s.leader.name, simnet.Hold)
		<-time.After(time.Second) // raft has sent a request without entries, and waits for its answer
		s.put(100 * time.Millisecond)
		s.leave(other, simnet.Swallow)
		time.AfterFunc(20*time.Millisecond, func() { s.w.net.SetCut(late.name, s.leader.name, simnet.Open) })
		s.put(300 * time.Millisecond)
		s.leader.crash(simnet.Silent)
		s.back(other)
		s.w.burst(s.subject, 6*time.Second, func(*simNode) bool { return true })
		return func() {
			if s.leader.alive() == nil {
				s.leader.start(false)
			}
		}
	})
}

// hastyStore does not wait for a slow sync.
type hastyStore struct {
	replica.Store
	writing chan struct{} // holds a value during a write
}

func (s hastyStore) StoreLogs(logs []*raft.Log) error {
	s.writing <- struct{}{}
	written := make(chan error, 1)
	go func() { // ends with the sync
		written <- s.Store.StoreLogs(logs)
		<-s.writing
	}()
	select {
	case err := <-written:
		return err
	case <-time.After(time.Millisecond):
		return nil
	}
}

// Each scene must pass with all rules for early requests, and fail without the one that it is about.
func TestSimulationMissesEachRuleOfEarlyRequests(t *testing.T) {
	if testing.Short() || raceEnabled {
		t.Skip("long: it tries seeds until one shows the missing rule")
	}
	memory := simMemory(t)
	for _, m := range []simMissing{
		{"commitBeforeSync", hazards{commitBeforeSync: true}, drawPowerCutDuringSync, 3, 20},
		{"earlyAnswerForAnyEntries", hazards{earlyAnswerForAnyEntries: true}, drawAnswerForFewerEntries, 3, 20},
	} {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel()
			play := func(seed uint64, without hazards) []string {
				_, broken := simBubble(t, seed, func(t *testing.T) *simWorld {
					w := newSimWorld(t, seed, m.nodes, 1, memory)
					w.hazards = without
					w.addDisks()
					w.alone(m.scene)
					return w
				})
				return broken
			}
			for seed := uint64(1); seed <= m.seeds; seed++ {
				if broken := play(seed, hazards{}); len(broken) > 0 {
					t.Fatalf("seed %d with all rules: %s", seed, broken[0])
				}
				if broken := play(seed, m.rule); len(broken) > 0 {
					t.Logf("seed %d: %.200s", seed, broken[0])
					return
				}
			}
			t.Errorf("%d seeds found nothing", m.seeds)
		})
	}
}

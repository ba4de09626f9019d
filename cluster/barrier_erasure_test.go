package cluster

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
)

// slowed is a state machine that applies nothing while its gate is closed.
type slowed struct {
	Machine
	gate *atomic.Pointer[chan struct{}]
}

func (m slowed) Apply(index uint64, batch []byte, results []command.Result) ([]command.Result, error) {
	if gate := m.gate.Load(); gate != nil {
		<-*gate
	}
	return m.Machine.Apply(index, batch, results)
}

// barrierCluster is a cluster of three in which one replica can be held back: that of
// n3, which does not lead.
type barrierCluster struct {
	*testCluster
	gate atomic.Pointer[chan struct{}]
}

// leaseSecond is the lease length in tests that wait for a lease to expire.
const leaseSecond = time.Second

// slack is extra time that a timed wait is allowed for round trips.
const slack = 300 * time.Millisecond

// leaseLong is a lease length that is longer than any test.
const leaseLong = 30 * time.Second

func newBarrierCluster(t *testing.T, length time.Duration, rules hazards) *barrierCluster {
	s := &barrierCluster{}
	s.testCluster = newTestCluster(t, 3, 1, func(name string, cfg *nodeConfig) {
		cfg.Settings.LeaseMillis = uint32(length.Milliseconds())
		rules.leadsStay = true
		cfg.rewire = rules.rewire
		if name == "n3" {
			inner := cfg.Machine
			cfg.Machine = func(id cloakroom.ShardID) (Machine, error) {
				m, err := inner(id)
				return slowed{m, &s.gate}, err
			}
		}
	})
	return s
}

// hold stops n3 from applying entries until release is called or the test ends.
func (s *barrierCluster) hold() (release func()) {
	gate := make(chan struct{})
	s.gate.Store(&gate)
	var once atomic.Bool
	release = func() {
		if once.CompareAndSwap(false, true) {
			s.gate.Store(nil)
			close(gate)
		}
	}
	s.t.Cleanup(release) // before the cluster closes
	return release
}

// followers moves the shard's leadership away from n3, for scripts that need n3 as a follower.
func (s *barrierCluster) followers() {
	s.t.Helper()
	s.await("n3 follows", func() (bool, string) {
		leader, _ := s.leaderOf(0)
		if leader != "n3" {
			return true, ""
		}
		c := s.node("n3")
		m := c.groups.Group(1).Member()
		_, members, _ := m.Replica.Members()
		for _, to := range members {
			if c.reconciler.TransferToVoter(s.t.Context(), c.groups.Group(1), to.ID) == nil {
				break
			}
		}
		return false, "it leads"
	})
}

// erase erases a subject through the leader and returns the erasure's position in the log.
func (s *barrierCluster) erase(serial uint64) cloakroom.Index {
	s.t.Helper()
	leader, _ := s.leaderOf(0)
	erase := subject(serial, "")
	erase.Kind, erase.Fields[0].Record = command.Erase, nil
	_, index, err := s.node(leader).Propose(s.t.Context(), 0, []command.Command{erase})
	for errors.Is(err, cloakroom.ErrOutcomeUnknown) { // the lead may have moved
		_, index, err = s.node(leader).Propose(s.t.Context(), 0, []command.Command{erase})
	}
	if err != nil {
		s.t.Fatal(err)
	}
	return index
}

// stale gives n3 a value and a lease, stops it from applying entries, and erases the value. It reports whether n3 still returns the
// value after the barrier, and how long the barrier took.
func (s *barrierCluster) stale(serial uint64) (betrayed bool, took time.Duration) {
	s.t.Helper()
	s.followers()
	if err := s.node("n1").depositWithRetry(s.t.Context(), 0, serial, "value"); err != nil {
		s.t.Fatal(err)
	}
	s.awaitLeases()
	s.await("n3 has the value", func() (bool, string) {
		got, err := s.node("n3").readLeased(s.t.Context(), 0, serial)
		return err == nil && got == "value", got
	})
	leader, _ := s.leaderOf(0)
	release := s.hold()
	defer release()
	at := s.erase(serial)
	begin := time.Now()
	if err := s.node(leader).Settle(s.t.Context(), at); err != nil {
		s.t.Fatal(err)
	}
	took = time.Since(begin)
	for until := time.Now().Add(leaseSecond / 3); time.Now().Before(until) && !betrayed; <-time.After(time.Millisecond) {
		ctx, cancel := context.WithTimeout(s.t.Context(), 5*time.Second)
		got, err := s.node("n3").readLeased(ctx, 0, serial)
		cancel()
		if err != nil {
			s.t.Fatal(err)
		}
		betrayed = got != ""
	}
	return betrayed, took
}

// If a replica does not apply the erasure, the barrier waits for its lease to expire and no longer. From then on that replica's node
// reads from the leader.
func TestTheBarrierWaitsUntilALaggingReplicasLeaseExpires(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := newBarrierCluster(t, leaseSecond, hazards{})
		for serial := range uint64(5) { // the lease may be nearly over by then
			betrayed, took := s.stale(serial + 1)
			if betrayed {
				t.Error("n3 answers with what was erased")
			}
			if took > leaseSecond+slack {
				t.Errorf("settled after %v; a lease lasts %v", took, leaseSecond)
			}
			if took >= leaseSecond/2 {
				return
			}
		}
		t.Error("the barrier never waits for n3")
	})
}

// A replica on a frozen disk applies nothing, but still reaches its leader.
func TestAReplicaThatAppliesNothingDelaysOnlyTheFirstErasures(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := newBarrierCluster(t, leaseSecond, hazards{})
		s.followers()
		s.awaitLeases()
		leader, _ := s.leaderOf(0)
		release := s.hold()
		began := time.Now()
		for serial := range uint64(20) {
			if err := s.node(leader).Settle(t.Context(), s.erase(serial+1)); err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(began); took > 3*leaseSecond {
			t.Errorf("20 erasures took %v, and a lease lasts %v", took, leaseSecond)
		}
		release()
		began = time.Now()
		s.awaitLeases()
		if took := time.Since(began); took > leaseSecond {
			t.Errorf("the replica had a lease %v after it went on", took)
		}
	})
}

// The same script runs with one rule disabled at a time. n3 must then return the erased value.
func TestDisablingAnyBarrierRuleLetsAReplicaServeAnErasedValue(t *testing.T) {
	for name, rules := range map[string]hazards{
		"settleNone":     {settleNone: true},
		"leaseUnentered": {leaseUnentered: true},
		"leaseFullTerm":  {leaseFullTerm: true},
		"leaseUnapplied": {leaseUnapplied: true},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				s := newBarrierCluster(t, leaseSecond, rules)
				for serial := range uint64(5) { // the lease may be nearly over by then
					if betrayed, _ := s.stale(serial + 1); betrayed {
						return
					}
				}
				t.Error("the script shows nothing")
			})
		})
	}
}

// As soon as the replica applies the erasure the barrier is over.
func TestTheBarrierEndsWhenTheLastReplicaAppliesTheErasure(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := newBarrierCluster(t, leaseLong, hazards{})
		s.followers()
		if err := s.node("n1").depositWithRetry(t.Context(), 0, 1, "value"); err != nil {
			t.Fatal(err)
		}
		s.awaitLeases()
		leader, _ := s.leaderOf(0)
		release := s.hold()
		at := s.erase(1)
		settled := make(chan error, 2)
		for _, name := range []string{leader, "n3"} { // on the leader, and on a follower
			go func() { settled <- s.node(name).Settle(t.Context(), at) }()
		}
		timer := time.NewTimer(100 * time.Millisecond)
		defer timer.Stop()
		select {
		case err := <-settled:
			t.Errorf("over before n3 has applied it: %v", err)
			settled <- err
		case <-timer.C:
		}
		release()
		for range 2 {
			if err := <-settled; err != nil {
				t.Error(err)
			}
		}
		if got, err := s.node("n3").readLeased(t.Context(), 0, 1); err != nil || got != "" {
			t.Errorf("n3 reads %q, %v", got, err)
		}
	})
}

// A new leader does not know which leases its predecessor granted, so it waits for them to expire.
func TestANewLeaderWaitsForItsPredecessorsLeases(t *testing.T) {
	transferred := func(t *testing.T, rules hazards) (took, since time.Duration) {
		s := newBarrierCluster(t, leaseSecond, rules)
		s.awaitLeases()
		leader, others := s.leaderOf(0)
		m := (*s.node(leader).groups.Shards.Load())[0].Member()
		to := (*s.node(others[0]).groups.Shards.Load())[0].Member()
		begin := time.Now() // the new leader takes over before the old one learns of it
		if err := m.Replica.TransferLead(t.Context(), to.Self); err != nil {
			t.Fatal(err)
		}
		s.await("the new leader", func() (bool, string) { return s.node(others[0]).Leads(0), "none" })
		at := s.erase(1)
		since = time.Since(begin)
		if err := s.node(others[0]).Settle(t.Context(), at); err != nil {
			t.Fatal(err)
		}
		return time.Since(begin), since
	}
	t.Run("waits", func(t *testing.T) {
		inBubble(t, func(t *testing.T) {
			if took, _ := transferred(t, hazards{}); took < leaseSecond {
				t.Errorf("settled %v after it was elected", took)
			}
		})
	})
	t.Run("left out", func(t *testing.T) {
		inBubble(t, func(t *testing.T) {
			if took, since := transferred(t, hazards{settleNewLeader: true}); took-since > leaseSecond*9/10 {
				t.Error("it still waits")
			}
		})
	})
}

// A group's first leader has no predecessor, so an erasure right after the start does not wait for any lease.
func TestTheFirstLeaderWaitsForNobody(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 1, 1, nil)
		c := subject(1, "value")
		_, index, err := h.node("n1").Propose(t.Context(), 0, []command.Command{c})
		if err != nil {
			t.Fatal(err)
		}
		begin := time.Now()
		if err := h.node("n1").Settle(t.Context(), index); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(begin); took > slack {
			t.Errorf("settled after %v", took)
		}
	})
}

// A barrier that times out has an unknown outcome. An index that does not belong to the shard is refused.
func TestABarrierTimesOutWithAnUnknownOutcomeAndRefusesABadIndex(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := newBarrierCluster(t, leaseLong, hazards{})
		s.followers()
		s.awaitLeases()
		s.hold()
		at := s.erase(1)
		for _, name := range s.names() {
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			if err := s.node(name).Settle(ctx, at); !errors.Is(err, cloakroom.ErrOutcomeUnknown) {
				t.Errorf("%s: got %v, want ErrOutcomeUnknown", name, err)
			}
			cancel()
		}
		for _, at := range []cloakroom.Index{{}, {Shard: 7, Generation: 1, Index: 1}, {Generation: 2, Index: at.Index}, {Generation: 1}} {
			if err := s.node("n1").Settle(t.Context(), at); !errors.Is(err, cloakroom.ErrMalformed) {
				t.Errorf("%+v: got %v, want ErrMalformed", at, err)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), leaseSecond/2)
		defer cancel()
		at.Index += 1000
		if err := s.node("n1").Settle(ctx, at); !errors.Is(err, cloakroom.ErrOutcomeUnknown) {
			t.Errorf("an index to come: got %v, want ErrOutcomeUnknown", err)
		}
	})
}

// Concurrent erasures share the requests that their barriers send to the replicas.
func TestSimultaneousBarriersShareTheirRequestsToReplicas(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := newBarrierCluster(t, leaseLong, hazards{})
		s.followers()
		s.awaitLeases()
		leader, _ := s.leaderOf(0)
		release := s.hold()
		at := s.erase(1)
		before := s.node(leader).Traffic().Calls["await"]
		const many = 100
		done := make(chan error, many)
		for range many {
			go func() { done <- s.node(leader).Settle(t.Context(), at) }()
		}
		l := &s.node(leader).readLeases.barrier.waits
		s.await("all barriers wait", func() (bool, string) {
			l.mu.Lock()
			defer l.mu.Unlock()
			for _, lane := range l.all {
				if lane.waiting == many {
					return true, ""
				}
			}
			return false, "not yet"
		})
		release()
		for range many {
			if err := <-done; err != nil {
				t.Error(err)
			}
		}
		if asked := s.node(leader).Traffic().Calls["await"] - before; asked > 20 {
			t.Errorf("%d asks for %d barriers", asked, many)
		}
	})
}

// An erasure waits for a dead node's lease to expire, and no longer.
func TestADeadNodeIsWaitedOut(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := newBarrierCluster(t, leaseSecond, hazards{})
		s.followers()
		s.awaitLeases()
		leader, _ := s.leaderOf(0)
		s.kill("n3")
		at := s.erase(1)
		begin := time.Now()
		if err := s.node(leader).Settle(t.Context(), at); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(begin); took > leaseSecond+slack {
			t.Errorf("settled after %v", took)
		}
	})
}

// An erasure during a drain used to time out: each new leader restarted the wait for earlier leases, and was replaced before that
// wait ended.
func TestABarrierCompletesDespiteRepeatedLeaderChanges(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const length = 2 * settleServeTimeout // too long for any one leader to finish the wait
		s := newBarrierCluster(t, length, hazards{})
		s.awaitLeases()
		ctx, cancel := context.WithTimeout(t.Context(), 10*length)
		defer cancel()
		changes := 0
		change := func() { // never to n3, which would finish the barrier by itself
			leader, _ := s.leaderOf(0)
			next := map[string]string{"n1": "n2"}[leader]
			if next == "" {
				next = "n1"
			}
			m, to := s.node(leader).groups.Group(1).Member(), s.node(next).groups.Group(1).Member()
			m.Replica.TransferLead(ctx, to.Self) // if this transfer fails, the next one will do
			changes++
		}
		change()
		at, settled := s.erase(1), make(chan error, 1)
		go func() { settled <- s.node("n3").Settle(ctx, at) }() // ends with ctx
		step := time.NewTicker(length / 8)
		defer step.Stop()
		for {
			change()
			select {
			case err := <-settled:
				if err != nil {
					t.Errorf("after %d changes of the leader: %v", changes, err)
				}
				return
			case <-step.C:
			}
		}
	})
}

// A replica that was stopped serves no reads. Its node reports that, so an erasure does not wait for its lease to expire.
func TestNobodyWaitsForAReplicaThatIsGone(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := newBarrierCluster(t, leaseLong, hazards{})
		s.followers()
		s.awaitLeases()
		c := s.node("n3").Cluster
		shard := (*c.groups.Shards.Load())[0]
		gone := shard.Member().Self.ID
		c.groups.StopMember(shard.Group)
		ctx, cancel := context.WithTimeout(t.Context(), leaseLong/2)
		defer cancel()
		if !c.readLeases.awaitReplica(ctx, shard, gone, 1<<40) {
			t.Error("it is waited for")
		}
		if c.readLeases.awaitReplica(ctx, shard, "r-of-another-process", 1) {
			t.Error("a replica that this process does not know counts as gone")
		}
	})
}

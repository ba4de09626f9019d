package lease_test

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

// elected has a replica win an election.
func (w *world) elected(r *replica) {
	for !r.flag {
		w.elect(r)
	}
	w.events = nil // drop the events that the election scheduled
}

// copyAndCommit copies the leader's log to a replica, and commits it.
func (w *world) copyAndCommit(l, f *replica) {
	for len(f.log) < len(l.log) || l.commit < len(l.log) {
		w.replicate(l, f)
	}
}

// The vote that a replica sends with its lease request helps to prove that the leader still led when the lease began. If the vote
// were older than the request, the replica might have voted for a new leader in between. Random schedules rarely find this, so the
// test scripts it: the replica reads its term, pauses, reads its clock and sends the request, while its raft keeps running.
func TestADeposedLeaderGrantsALeaseOnlyIfTheRequestCarriesAStaleVote(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	for _, old := range []bool{false, true} {
		w := newWorld(seed, everyRule)
		w.events = nil
		leader, asker, next := w.made[0], w.made[1], w.made[2]
		for _, f := range []*replica{asker, next} {
			w.copyAndCommit(leader, f)
		}
		for _, r := range w.made {
			r.applied, r.heard = leader.commit, w.now
		}
		vote := asker.term
		w.cut[0][2], w.cut[2][0] = time.Hour, time.Hour
		w.elected(next)
		w.append(next, entry{term: next.led})
		w.copyAndCommit(next, asker)
		next.applied = next.commit // and the asker takes its time to apply
		w.acked = append(w.acked, ack{w.now, next.applied})
		if !old {
			vote = asker.term
		}
		for range 50 { // retry, because some messages are lost
			w.now += 20 * time.Millisecond
			w.events = nil
			w.question(asker, leader, w.clock(asker.node), vote)
			w.run(w.now + 10*time.Millisecond)
		}
		if held := asker.holder.Until() > 0; held != old {
			t.Fatalf("vote older than the question: %v; a lease from the deposed leader: %v", old, held)
		}
		w.now += 2100 * time.Millisecond
		w.events = nil
		w.read(asker)
		w.run(w.now + time.Second)
		if lied := strings.Contains(w.broken, "older than a lease"); lied != old {
			t.Errorf("vote older than the question: %v; broken: %q", old, w.broken)
		}
	}
}

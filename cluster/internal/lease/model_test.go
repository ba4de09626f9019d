package lease_test

import (
	"flag"
	"math/rand/v2"
	"testing"
	"time"
)

var (
	seeds = flag.Int("seeds", 300, "how many worlds the model test makes")
	seed  = flag.Uint64("seed", 0, "the one world to make, 0: random ones")
)

// rule is a rule of the lease protocol. The model omits one rule at a time, and must detect each omission.
type rule int

const (
	everyRule    rule = iota
	ownTerm           // a leader counts as one once an entry of its own term is applied
	entered           // every grant is recorded in the table
	together          // the index is read together with that record
	round             // a round after the request confirms the leadership
	identity          // replicas are asked for by identity, and leases are theirs
	margin            // a holder uses 0.9 of a lease
	fromQuestion      // a lease counts from before the request was sent
	applied           // a holder uses it only after applying the index
	untilFirst        // the lease's end is read before the data is copied
	recheck           // the clock is read after the data is copied
	uptime            // leases use a clock that is never set
	barrier           // an erasure is acknowledged after a barrier
	onlyMembers       // the barrier also waits for former members
	onlyVoters        // the barrier also waits for learners
	youngLeader       // the barrier also waits for the leases of earlier leaders
	stillLed          // the barrier's leader still leads after applying the erasure
	repeated          // a repeated erasure also runs the barrier
	sinceDone         // without a barrier, an erasure waits a lease length from when it was applied
	rules
)

func (r rule) String() string {
	return [...]string{"every rule", "own term", "entered", "together", "round", "identity", "margin", "from the question", "applied", "until first",
		"recheck", "uptime", "barrier", "removed replicas", "learners", "young leader", "still led", "repeated", "since done"}[r]
}

// With all rules in place, and random terms, logs, configurations, messages and clocks, no read misses an erasure that was
// acknowledged before the read began. No read returns a state that is more than a lease old when the replica reads its clock. The
// test uses the real tables and holders.
func TestLeasedReadsMissNoErasureAndAreAtMostOneLeaseOld(t *testing.T) {
	from, n := *seed, 1
	if from == 0 {
		from, n = rand.Uint64(), *seeds
	}
	if testing.Short() {
		n = min(n, 10) // too few for the averages below
	}
	begin := time.Now()
	var all counts
	for i := range uint64(n) {
		w := play(from+i, everyRule)
		if w.broken != "" {
			t.Fatalf("seed %d (go test -run %s -seed %d): %s", from+i, t.Name(), from+i, w.broken)
		}
		all.add(w.count)
	}
	t.Logf("seeds %d to %d in %v: %+v", from, from+uint64(n)-1, time.Since(begin), all)
	if n > 10 && (all.reads < 300*n || all.refused < 100*n || all.grants < 20*n || all.elections < 2*n || all.erasures < 30*n || all.young < 5*n) {
		t.Error("too little happened to mean anything")
	}
}

// The model must detect each omitted rule. Otherwise its passing proves nothing. A seed determines the whole run, so the results are
// repeatable.
func TestTheModelDetectsEachOmittedLeaseRule(t *testing.T) {
	for without := everyRule + 1; without < rules; without++ {
		t.Run(without.String(), func(t *testing.T) {
			for i := range uint64(1000) {
				if w := play(1+i, without); w.broken != "" {
					t.Logf("seed %d: %s", 1+i, w.broken)
					return
				}
			}
			t.Error("not found with seeds 1 to 1000")
		})
	}
}

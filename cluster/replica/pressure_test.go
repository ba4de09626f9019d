package replica

import (
	"math/rand/v2"
	"testing"
)

// randomSize returns a size below 64 GiB. Each order of magnitude is as likely as any other.
func randomSize(random *rand.Rand) int64 { return random.Int64N(1 << random.IntN(37)) }

// The sizes are independent of each other, so they include every way in which a replica could misjudge its state.
func TestWritersWaitOnlyForASnapshotThatIsDueAndMakesRoom(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	seen := map[pressure]int{}
	for range 100_000 {
		budget := minLogBudget << random.IntN(11)
		state := randomSize(random)
		boundsFor := func(snapshot, added int64) (fixed, grown bounds) {
			fixed = diskBounds(budget, state, snapshot)
			return fixed, grownBounds(fixed, state, snapshot, added)
		}
		u := logUsage{grows: random.IntN(2) == 0, lowDisk: random.IntN(4) == 0, applied: int(randomSize(random))}
		stateAtSnapshot := randomSize(random)
		added := randomSize(random) - stateAtSnapshot
		u.fixed, u.grown = boundsFor(randomSize(random), added)
		u.used = u.applied // a leader has applied its log before it takes the next write
		u.entries = random.IntN(u.applied/recordOverhead + 1)
		inForce := u.fixed
		if u.grows {
			inForce = u.grown
		}

		got := u.pressure()
		seen[got]++
		if atBudget := u.used >= inForce.budget; atBudget != (got == writersWait) {
			t.Fatalf("%+v: got pressure %d", u, got)
		}
		if got != writersWait {
			continue
		}
		if got < snapshotDue {
			t.Fatalf("%+v: writers wait, but no snapshot is due", u)
		}
		after := u
		after.fixed, after.grown = boundsFor(randomSize(random), 0)
		after.used = inForce.retained
		after.applied = inForce.retained
		if after.pressure() == writersWait {
			t.Fatalf("%+v: writers still wait after the snapshot: %+v", u, after)
		}
	}
	if len(seen) != 3 {
		t.Errorf("got the pressures %v, want each of the three", seen)
	}
}

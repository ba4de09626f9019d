package reconcile

import (
	"testing"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/local"
)

// A replica that fails soon after each start is replaced more and more slowly.
func TestBackoffDoublesWithEachQuickFailureAndResetsAfterAStableRun(t *testing.T) {
	c := &local.Node{}
	k := &groupReconciler{Reconciler: &Reconciler{local: c}}
	var waits []int64
	for range 9 {
		k.startedAt = c.Ticks()
		for k.inBackoff() {
			c.Tick()
		}
		waits = append(waits, c.Ticks()-k.startedAt)
		k.countFailure()
	}
	for i, w := range waits {
		if want := min(int64(1)<<i-1, MaxBackoffTicks); w != want {
			t.Errorf("failure %d: waited %d ticks, want %d", i, w, want)
		}
		if w >= stableTicks {
			break
		}
	}
	k.startedAt = c.Ticks()
	for range stableTicks {
		c.Tick()
	}
	if k.countFailure(); k.quickFailures != 0 || k.inBackoff() {
		t.Errorf("after a long life: %d strikes", k.quickFailures)
	}
}

// A leaving voter keeps running until its group has removed it, even if a successor is listed for its node. Stopping it earlier left
// a shard without a majority for good when a second voter was down.
func TestALeavingVoterStaysUntilItIsRemoved(t *testing.T) {
	mine, other := &directory.ReplicaInfo{ID: "mine"}, &directory.ReplicaInfo{ID: "other"}
	for _, c := range []struct {
		what          string
		want          *directory.ReplicaInfo
		listed, votes bool
		over          bool
	}{
		{"it is wanted", mine, true, true, false},
		{"it has no vote yet", mine, true, false, false},
		{"it leaves", nil, true, true, false},
		{"it leaves, and its successor is listed", other, true, true, false},
		{"it was removed, and its successor is listed", other, true, false, true},
		{"it was dropped", nil, false, true, true},
		{"it was dropped, and its successor is listed", other, false, true, true},
	} {
		k := &groupReconciler{listedID: "mine"}
		if got := k.isObsolete("mine", c.want, c.listed, c.votes); got != c.over {
			t.Errorf("%s: over is %v", c.what, got)
		}
	}
}

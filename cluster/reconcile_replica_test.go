package cluster

import (
	"context"
	"errors"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/peer/peertest"
)

// A view that is behind may still want a replica that has lived here and is
// gone. Its log is gone too: under its old name an empty one would grant votes
// that were given away before.
func TestNoReplicaLivesTwice(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newHouse(t, 2, 1, nil)
		c := h.node("n2").Cluster
		g := c.group(1)
		first := g.member.Load().self
		again := &group{id: 1}
		again.generation.Store(1)
		if _, err := c.startMember(again, first, false); !errors.Is(err, cloakroom.ErrConflict) {
			t.Errorf("it was started again: %v", err)
		}
		if want, _ := c.wanted(c.Directory(), g, nil); want != nil {
			t.Errorf("the view wants %s back", want.ID)
		}
		if want, listed := c.wanted(c.Directory(), g, g.member.Load()); want == nil || !listed {
			t.Error("the one that lives is not wanted")
		}
	})
}

// A replica that fails soon after each start is replaced more and more slowly.
func TestFailuresInARowWait(t *testing.T) {
	c := &local{}
	k := &groupReconciler{reconciler: &reconciler{groups: &groups{local: c}}}
	var waits []int64
	for range 9 {
		k.startedAt = c.tickCount.Load()
		for k.inBackoff() {
			c.tickCount.Add(1)
		}
		waits = append(waits, c.tickCount.Load()-k.startedAt)
		k.countFailure()
	}
	for i, w := range waits {
		if want := min(int64(1)<<i-1, maxBackoffTicks); w != want {
			t.Errorf("failure %d: waited %d ticks, want %d", i, w, want)
		}
		if w >= stableTicks {
			break
		}
	}
	k.startedAt = c.tickCount.Load()
	c.tickCount.Add(stableTicks)
	if k.countFailure(); k.quickFailures != 0 || k.inBackoff() {
		t.Errorf("after a long life: %d strikes", k.quickFailures)
	}
}

// A joiner that is refused, or finds nobody, leaves nothing behind.
func TestJoinersThatDontGetIn(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newHouse(t, 1, 1, nil)
		try := func(what string, want error, change func(*Config)) {
			t.Helper()
			h.change = func(_ string, cfg *Config) { change(cfg) }
			if _, err := h.open("n2"); !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", what, err, want)
			}
		}
		h.patience = 1500 * time.Millisecond
		try("nobody there", context.DeadlineExceeded, func(cfg *Config) { cfg.Network.Seeds = []string{"127.0.0.1:1"} })
		try("another cluster", context.DeadlineExceeded, func(cfg *Config) {
			other := peertest.NewCA(t, [16]byte{8})
			cfg.ClusterID, cfg.Network.Certificate, cfg.Network.Roots = directory.ID{8}, other.Node("n2"), other.Roots()
		})
		try("another CA", context.DeadlineExceeded, func(cfg *Config) {
			other := peertest.NewCA(t, [16]byte(h.id))
			cfg.Network.Certificate, cfg.Network.Roots = other.Node("n2"), other.Roots()
		})
		if nodes := h.node("n1").Directory().Nodes; len(nodes) != 1 {
			t.Errorf("nodes: %v", nodes)
		}
		h.patience = 20 * time.Second // it hears a word immediately
		try("another generation", cloakroom.ErrConflict, func(cfg *Config) { cfg.Generation = 2 })
	})
}

// A voter that is to leave votes until its group has let it go, also when its
// node is to have another: a shard of which a second voter was away was without
// a majority for good.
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

// A recovery drops the old replica while its reconciler, a view behind, still tries to start it.
// It used to start empty and in memory then, and the shard went on from it instead of the backup.
func TestADroppedReplicaDoesNotStartEmpty(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newWreck(t, directory.Continuous).node("n1").Cluster
		unlisted, err := newIdentity(c.cfg.Rand)
		if err != nil {
			t.Fatal(err)
		}
		g := &group{id: 1}
		g.generation.Store(1)
		if _, err := c.startMember(g, unlisted, false); !errors.Is(err, errReplicaLeft) {
			t.Errorf("got %v, want %v", err, errReplicaLeft)
		}
	})
}

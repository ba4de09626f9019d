package cluster

import (
	"context"
	"errors"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/replicas"
	"cloakroom/cluster/peer/peertest"
)

// An outdated view may still list a replica that this node has deleted, along with its log. An empty replica under that identity
// could vote twice in a term, so it must not start.
func TestNoReplicaStartsTwice(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 2, 1, nil)
		c := h.node("n2").Cluster
		g := c.groups.Group(1)
		first := g.Member().Self
		again := &groups.Group{ID: 1}
		again.Generation.Store(1)
		if _, err := c.replicas.StartMember(again, first, false); !errors.Is(err, cloakroom.ErrConflict) {
			t.Errorf("it was started again: %v", err)
		}
		if want, _ := c.replicas.Wanted(c.Directory(), g, nil); want != nil {
			t.Errorf("the view wants %s back", want.ID)
		}
		if want, listed := c.replicas.Wanted(c.Directory(), g, g.Member()); want == nil || !listed {
			t.Error("the one that lives is not wanted")
		}
	})
}

func TestAJoinFailsWithAWrongSeedClusterCAOrGeneration(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 1, 1, nil)
		try := func(what string, want error, change func(*Config)) {
			t.Helper()
			h.change = func(_ string, cfg *nodeConfig) { change(&cfg.Config) }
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
		h.patience = 20 * time.Second // the refusal arrives immediately
		try("another generation", cloakroom.ErrConflict, func(cfg *Config) { cfg.Generation = 2 })
	})
}

// A recovery drops the old replica while the reconciler, with an outdated view, still tries to start it. The replica used to start
// empty and in memory then, and the shard continued from it instead of from the backup.
func TestADroppedReplicaDoesNotStartEmpty(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newRecoveryCluster(t, directory.Continuous).node("n1").Cluster
		unlisted, err := local.NewIdentity(c.local.Config.Rand)
		if err != nil {
			t.Fatal(err)
		}
		g := &groups.Group{ID: 1}
		g.Generation.Store(1)
		if _, err := c.replicas.StartMember(g, unlisted, false); !errors.Is(err, replicas.ErrReplicaLeft) {
			t.Errorf("got %v, want %v", err, replicas.ErrReplicaLeft)
		}
	})
}

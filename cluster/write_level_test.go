package cluster

import (
	"testing"

	"cloakroom/cluster/directory"
)

func TestEveryReplicaOfAShardLearnsTheLevel(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 3, 1, func(_ string, cfg *nodeConfig) { cfg.Settings.Level = 1 })
		levelAt := func(name string) uint32 {
			if m := h.node(name).groups.Group(1).Member(); m != nil {
				return m.Machine.(interface{ Level() uint32 }).Level()
			}
			return 0
		}
		if err := h.node("n1").depositWithRetry(t.Context(), 0, 1, "before"); err != nil || levelAt("n1") != 0 {
			t.Fatalf("at level 1, an older node could not read the shard's snapshot: level %d, %v", levelAt("n1"), err)
		}
		if err := h.node("n1").RaiseLevel(t.Context(), directory.Level); err != nil {
			t.Fatal(err)
		}
		h.await("all replicas have the level", func() (bool, string) {
			return min(levelAt("n1"), levelAt("n2"), levelAt("n3")) == directory.Level, "some lack it"
		})
	})
}

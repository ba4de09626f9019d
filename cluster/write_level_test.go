package cluster

import (
	"testing"

	"cloakroom/cluster/directory"
	"cloakroom/internal/feature"
)

func TestEveryReplicaOfAShardLearnsTheLevel(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 3, 1, func(_ string, cfg *nodeConfig) { cfg.Settings.Level = feature.Floor })
		levelAt := func(name string) uint32 {
			if m := h.node(name).groups.Group(1).Member(); m != nil {
				return m.Machine.(interface{ Level() uint32 }).Level()
			}
			return 0
		}
		if err := h.node("n1").RaiseLevel(t.Context(), directory.Level); err != nil {
			t.Fatal(err)
		}
		h.await("all replicas have the level", func() (bool, string) {
			return min(levelAt("n1"), levelAt("n2"), levelAt("n3")) == directory.Level, "some lack it"
		})
	})
}

package cluster

import (
	"errors"
	"testing"

	"cloakroom"
	"cloakroom/cluster/internal/groups"
)

// The indexes of two generations have nothing to do with each other, so a replica may have "applied" any position.
func TestAwaitPositionFailsForAnotherGeneration(t *testing.T) {
	l := LocalReplica{shard: groups.NewShard(0, 2), member: &groups.Member{Generation: 2}}
	for _, generation := range []uint32{1, 3} {
		if err := l.AwaitPosition(t.Context(), generation, 0); !errors.Is(err, cloakroom.ErrUnavailable) {
			t.Errorf("generation %d: got %v, want unavailable", generation, err)
		}
	}
}

package cluster

import (
	"context"
	"testing"
	"time"

	"cloakroom/cluster/directory"
)

// The leader begins to remove a live voter just as the third voter dies for good. Raft can never commit that removal, although two of
// three copies survive.
func TestAShardWithAnUncommittableVoterRemovalRecoversWithoutLoss(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, "none")
		leader, leaving := w.node("n1").groups.Group(1).Member().Replica, w.node("n3").identities()[1]
		index, _, err := leader.Members()
		w.must(err)
		w.kill("n2")
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if leader.Remove(ctx, leaving, index) == nil {
			t.Fatal("the removal was committed")
		}
		w.order("n1", &directory.Command{SetReplica: &directory.SetReplica{Group: 1, ID: leaving, State: directory.Leaving}})
		w.start("n2")
		w.check("n2")
		w.awaitTolerance(1)
		if s := w.node("n1").Directory().Shards[0]; s.Generation != 2 || s.Loss != nil {
			t.Errorf("got %+v, want a new generation without a loss", s)
		}
	})
}

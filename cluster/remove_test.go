package cluster

import (
	"context"
	"fmt"
	"testing"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/internal/test/simnet"
)

// The leader stops sending its log to a removed node, so that node's view may never show the removal.
func TestANodeRemovesItself(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, directory.Continuous)
		w.start("n4")
		n3 := w.node("n3")
		w.must(n3.Drain(t.Context(), "n3", false, false))
		w.await("it is drained", func() (bool, string) {
			s, err := n3.DrainStatus("n3")
			return s.Done && s.Replicas == 0, fmt.Sprint(s, err)
		})
		for _, other := range []string{"n1", "n2", "n4"} { // the replica of n3 lags
			w.net.SetDelay("n3", other, simnet.Delay{Base: 200 * time.Millisecond})
		}
		ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
		defer cancel()
		w.must(n3.Remove(ctx, "n3", false))
		w.await("it knows that it is removed", func() (bool, string) { return n3.Removed(), "" })
	})
}

package cluster

import (
	"context"
	"testing"
)

// A new leader of the directory does not know which nodes hold view leases from its predecessor. It asks all possible holders instead
// of waiting for those leases to expire.
func TestARightTakenAwayNeedNotOutwaitTheLeaderBefore(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 3, 1, nil)
		h.await("the lead of the directory moves", func() (bool, string) {
			from := h.node(h.directoryLeader())
			for _, name := range h.names() {
				if name != from.name {
					err := from.reconciler.TransferToVoter(t.Context(), from.groups.Dir, h.node(name).groups.Dir.Member().Self.ID)
					return err == nil, "not handed over"
				}
			}
			return false, "alone"
		})
		n1 := h.node("n1")
		ctx, cancel := context.WithTimeout(t.Context(), n1.local.ViewLength()/2)
		defer cancel()
		if err := n1.SettleView(ctx, n1.Directory().Epoch); err != nil {
			t.Errorf("the new leader waits for leases that it could ask about: %v", err)
		}
	})
}

package seal

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom/node/internal/self"
	"cloakroom/node/internal/stage"
	"cloakroom/securemem"
	"cloakroom/securemem/recovery"
)

func TestANodesOwnSharesSurviveTheShareTimeoutUntilTheyAreWiped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory, err := securemem.Open(securemem.Config{Lock: securemem.LockOff, Limit: 1 << 20})
		if err != nil {
			t.Fatal(err)
		}
		defer memory.Close()
		public, shares, err := recovery.Make(memory, [16]byte{1}, 3, 3)
		if err != nil {
			t.Fatal(err)
		}
		log := slog.New(slog.DiscardHandler)
		u := &Unsealer{node: &self.Node{Now: time.Now, Stage: &stage.Tracker{Logger: log}}}
		u.node.Stage.Set(stage.Sealed)
		u.own = ownShares{list: []ownShare{{text: shares[0]}}, needed: 3}
		if u.collector, err = recovery.NewCollector(recovery.Config{Memory: memory, Cluster: [16]byte{1}, Public: *public}); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			shares[1].Use(func(text []byte) { _, err = u.Unseal(t.Context(), text) })
			before := u.Progress().Given
			<-time.After(2 * recovery.ShareTimeout)
			if after := u.Progress().Given; before != 2 || after != 1 || err != nil {
				t.Fatalf("%d shares, later %d, want 2 and 1: %v", before, after, err)
			}
		}
		u.WipeShares()
		defer func() { _ = recover() }()
		shares[0].Use(func([]byte) { t.Error("the share is not wiped") })
	})
}

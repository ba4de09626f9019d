package entry

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom/node/stage"
	"cloakroom/securemem"
	"cloakroom/securemem/recovery"
)

func TestOwnSharesOutlastAGatheringButNotTheUnseal(t *testing.T) {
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
		d := &Door{cfg: Config{Now: time.Now, Stage: &stage.Tracker{Logger: log}}}
		d.cfg.Stage.Set(stage.Sealed)
		d.unsealing.own = ownShares{list: []ownShare{{text: shares[0]}}, needed: 3}
		if d.unsealing.gathering, err = recovery.NewGathering(recovery.Config{Memory: memory, Cluster: [16]byte{1}, Public: *public}); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			shares[1].Use(func(text []byte) { _, err = d.Unseal(t.Context(), text) })
			before := d.UnsealProgress().Given
			<-time.After(2 * recovery.Patience)
			if after := d.UnsealProgress().Given; before != 2 || after != 1 || err != nil {
				t.Fatalf("%d shares, later %d, want 2 and 1: %v", before, after, err)
			}
		}
		d.dropShares()
		defer func() { _ = recover() }()
		shares[0].Use(func([]byte) { t.Error("the share is not wiped") })
	})
}

func TestANodeThatJoinedAnewDoesNotUnsealItself(t *testing.T) {
	d := &Door{cfg: Config{ShareFiles: []string{"share"}, Logger: slog.New(slog.DiscardHandler)}, rejoined: true}
	d.unsealing.own.needed = 1
	if d.unsealItself(t.Context()) || d.unsealing.own.failed {
		t.Error("it has tried the keyring file from before its removal")
	}
}

package auditcmd

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// copiedHistory has ten entries, of which 3, 6 and 9 are heads. Another node has a copy up to lastCopied,
// and logrotate has deleted the entries before firstKept.
func copiedHistory(t *testing.T, dir string, lastCopied, firstKept int) *history {
	h := &history{T: t, Rand: rand.New(rand.NewPCG(0, 0)), dir: dir, logs: []*modelLog{{}}, confirmed: true}
	h.now = time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	for seq := 1; seq <= 10; seq++ {
		h.add(h.tick(), false, "status", "")
		if seq%3 == 0 {
			h.report()
			h.life++
		}
	}
	own := h.own()
	h.logs = []*modelLog{{folder: "n2", entries: slices.Clone(own.entries[:lastCopied])}, own}
	own.entries = own.entries[firstKept-1:]
	return h
}

func TestACopyOfARunningLogPassesAfterAnUnconfirmedTrim(t *testing.T) {
	dir := t.TempDir()
	for _, lastCopied := range []int{2, 3, 5, 9} {
		for _, firstKept := range []int{4, 8, 10} {
			r := copiedHistory(t, dir, lastCopied, firstKept).verify()["cluster"]
			if err := verdict(r); err != nil {
				t.Errorf("copied to %d, kept from %d: %v", lastCopied, firstKept, err)
			}
			if firstKept > lastCopied+1 && !slices.Contains(r.Trimmed, uint64(firstKept)) {
				t.Errorf("copied to %d, kept from %d: the entries between are not reported", lastCopied, firstKept)
			}
		}
	}
}

func TestVerifyDetectsAnEditInACopiedLogWithRecomputedHashes(t *testing.T) {
	for _, firstKept := range []int{2, 8, 10} {
		h := copiedHistory(t, t.TempDir(), 5, firstKept)
		entries := h.logs[0].entries
		entries[1].text += `,"found":1`
		for i := 1; i < len(entries); i++ {
			entries[i].link(entries[i-1].Head)
		}
		if err := verdict(h.verify()["cluster"]); !errors.Is(err, errChanged) {
			t.Errorf("kept from %d: got %v, want an edit", firstKept, err)
		}
	}
}

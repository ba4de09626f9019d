package auditcmd

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom/client"
)

// seededHistory raises the level before the step with that index, or after the last.
func seededHistory(t *testing.T, dir string, seed uint64, raiseAt int) *history {
	h := &history{T: t, Rand: rand.New(rand.NewPCG(seed, 7)), dir: dir, logs: []*modelLog{{}}, confirmed: raiseAt == 0}
	h.now = time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	h.serve()
	h.report()
	for i := range 1 + h.IntN(10) {
		h.confirmed = i >= raiseAt
		h.step()
	}
	h.confirmed = true
	h.serve()
	h.report()
	return h
}

// acceptAll accepts whatever the reports offer, as a caller who bypasses the command's own check could.
func (h *history) acceptAll() {
	for _, r := range h.verify() {
		for _, loss := range r.Unaccepted {
			h.accepted = append(h.accepted, client.AcceptedAuditLoss{Node: "n1", Loss: loss})
		}
	}
}

// forgeEnd replaces a proven entry by a believable line that ends a log. It may also move the part up to that line
// into the folder of a removed node, or drop the rest.
func (h *history) forgeEnd() string {
	log := h.logs[h.IntN(len(h.logs))]
	last := len(log.entries) - 1
	for last > 0 && !h.isHead(log.entries[last]) {
		last--
	}
	if last < 2 {
		return h.forgeEnd()
	}
	at := 1 + h.IntN(last-1)
	before := log.entries[at-1]
	action := []string{"audit-lost", "audit-end"}[h.IntN(2)]
	forged := modelEntry{file: before.file, at: before.at}
	forged.text = fmt.Sprintf(`{"v":2,"time":%[1]q,"request":"","action":%[2]q,"since":%[1]q,"value":%[3]q`,
		before.at.Format(time.RFC3339), action, h.now.Format(time.RFC3339))
	forged.link(before.Head)
	log.entries[at] = forged
	how := "in place"
	switch choice := h.IntN(3); {
	case choice == 0 && log == h.own():
		how = "moved"
		h.logs = slices.Insert(h.logs, len(h.logs)-1, &modelLog{folder: "n2", entries: log.entries[:at+h.IntN(2)]})
		log.entries = log.entries[at+1:]
	case choice == 1 && !log.outline.Copied:
		how = "without the rest"
		log.entries = log.entries[:at+1]
	}
	return fmt.Sprint(action, " ", how, " at ", at, " in log ", slices.Index(h.logs, log))
}

func historyCount(short bool) uint64 {
	if short {
		return 5
	}
	return 500
}

func TestEveryHonestHistoryPassesOnceItsLossesAreAccepted(t *testing.T) {
	dir := t.TempDir()
	for seed := range historyCount(testing.Short()) {
		h := seededHistory(t, dir, seed, int(seed%3*3))
		for form, r := range h.verify() {
			if err := verdict(r); errors.Is(err, errChanged) || (err != nil && !h.lossy) {
				t.Errorf("seed %d, %s, %q: false accusation: %v", seed, form, h.steps, r.Faults)
			}
		}
		h.acceptAll()
		for form, r := range h.verify() {
			if err := verdict(r); err != nil {
				t.Errorf("seed %d, %s, %q: after accepting: %v", seed, form, h.steps, err)
			}
		}
	}
}

func TestNoEditOrForgedLinePassesWithOutlines(t *testing.T) {
	dir := t.TempDir()
	for seed := range historyCount(testing.Short()) {
		h := seededHistory(t, dir, seed, 0)
		h.acceptAll()
		edit := h.edit()
		for form, r := range h.verify() {
			if verdict(r) == nil {
				t.Errorf("seed %d, %s, %q: missed edit: %s", seed, form, h.steps, edit)
			}
		}

		h = seededHistory(t, dir, seed, 0)
		forgery := h.forgeEnd()
		h.acceptAll()
		for form, r := range h.verify() {
			// Among loose files, a part that was only moved looks like a missing file, which can be accepted.
			onlyMissing := form == "files" && len(r.Accepted) > 0 && strings.Contains(forgery, "moved")
			// In another folder, it is the same as a copy whose original was trimmed, and must be reported as that.
			saysTrimmed := slices.Contains(r.Trimmed, h.own().entries[0].Seq)
			onlyTrimmed := form == "cluster" && saysTrimmed && strings.Contains(forgery, "moved")
			if err := verdict(r); !errors.Is(err, errChanged) && !onlyMissing && !onlyTrimmed {
				t.Errorf("seed %d, %s, %q: %s: got %v, want an edit", seed, form, h.steps, forgery, err)
			}
		}
	}
}

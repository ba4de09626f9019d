package auditcmd

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom/client"
)

// newRestartedLog returns a log of 30 entries, the given time apart. Entries 5 and 30 are the heads of two incarnations.
func newRestartedLog(t *testing.T, apart time.Duration) *history {
	h := &history{T: t, Rand: rand.New(rand.NewPCG(0, 0)), dir: t.TempDir(), logs: []*modelLog{{}}}
	h.now = time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	for _, entries := range []int{5, 25} {
		for range entries {
			h.now = h.now.Add(apart)
			h.add(h.now, false, "status", "")
		}
		h.report()
		h.life++
	}
	return h
}

// forge rewrites entry 10, adds a line that reports a gap of that length, and goes on with the entry resume.
func (h *history) forge(action string, gap time.Duration, resume int) {
	log := h.own()
	rest := slices.Clone(log.entries[resume-1:])
	at := log.entries[9].at
	log.entries = log.entries[:9]
	h.add(at, false, "rewritten", "")
	times := fmt.Sprintf(`,"since":%q,"value":%q`, at.Format(time.RFC3339), at.Add(gap).Format(time.RFC3339))
	h.add(at, false, action, times)
	log.entries = append(log.entries, rest...)
}

func (h *history) rehashFrom(index int) {
	entries := h.own().entries
	for i := index; i < len(entries); i++ {
		entries[i].link(entries[i-1].Head)
	}
}

func (h *history) wantEdit(forms ...string) {
	h.Helper()
	reports := h.verify()
	for _, form := range forms {
		if err := verdict(reports[form]); !errors.Is(err, errChanged) {
			h.Errorf("%s: got %v, want an edit", form, err)
		}
	}
}

func TestAForgedLineDoesNotExcuseAnEdit(t *testing.T) {
	everywhere := []string{"cluster", "files", "export"}
	for _, test := range []struct {
		name, action string
		apart, gap   time.Duration
		forms        []string
	}{
		{"no time for a restore", "audit-lost", 0, time.Hour, everywhere},
		{"no time for a new node", "audit-end", 0, 0, everywhere},
		{"a restore before the last entry", "audit-lost", time.Hour, -time.Second, everywhere},
		{"a loss in a running node's log", "audit-lost", time.Hour, time.Minute, []string{"cluster"}},
		{"an end in a running node's log", "audit-end", time.Hour, 0, []string{"cluster"}},
	} {
		for _, resume := range []int{11, 12, 20} {
			t.Run(fmt.Sprint(test.name, ", then entry ", resume), func(t *testing.T) {
				h := newRestartedLog(t, test.apart)
				h.forge(test.action, test.gap, resume)
				h.wantEdit(test.forms...)
			})
		}
	}
}

func TestALossInsideAChainDoesNotExplainAContradictedHead(t *testing.T) {
	h := newRestartedLog(t, time.Minute)
	h.forge("audit-lost", 24*time.Hour, 12)
	h.rehashFrom(11)
	h.wantEdit("cluster", "files", "export")
}

func TestAMissingFileDoesNotHideAnEdit(t *testing.T) {
	h := newRestartedLog(t, time.Minute)
	log := h.own()
	for i := range log.entries {
		log.entries[i].file = i / 3
	}
	log.entries = slices.Delete(log.entries, 3, 6) // the file with the first head
	if err := verdict(h.verify()["files"]); err == nil || errors.Is(err, errChanged) {
		t.Errorf("got %v, want a missing file", err)
	}
	log.entries[20].text += `,"found":1`
	h.rehashFrom(20)
	h.wantEdit("cluster", "files")
}

func TestTheFailureSummaryListsEditedLogsBeforeUnreadableOnes(t *testing.T) {
	down := client.AuditLog{KeptBy: "n1", Err: errors.New("down")}
	wrongHash := `{"v":2,"seq":1,"hash":"` + strings.Repeat("0", 64) + `"}`
	edited := client.AuditLog{Files: []io.Reader{strings.NewReader(wrongHash)}}
	failed := map[string]error{}
	_, failed["n1"] = checkLogs("n1", []client.AuditLog{down}, client.AuditHeadList{})
	_, failed["n2"] = checkLogs("n2", []client.AuditLog{down, edited}, client.AuditHeadList{})
	want := "n2 (the audit log is not as it was written), n1 (the files on n1 could not be read)"
	if got := listFailures(failed); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

package audit_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom/node/audit"
)

func TestHasEntriesOfRequiresEverySavedEntryUnchangedAndInOrder(t *testing.T) {
	reads, log := newReads(t, audit.Config{Now: func() time.Time { return day(0) }})
	for n := range 4 {
		if err := reads.Write(t.Context(), &audit.Entry{Principal: "web", Action: "erase", Asked: n}, ids(1)); err != nil {
			t.Fatal(err)
		}
	}
	l := slices.Collect(strings.Lines(string(log.Recent(nil))))
	other := strings.Replace(l[1], "web", "app", 1)
	for name, test := range map[string]struct {
		file, saved string
		want        bool
	}{
		"the same":                 {l[0] + l[1], l[0] + l[1], true},
		"longer":                   {l[0] + l[1] + l[2], l[0] + l[1], true},
		"the copy has a hole":      {l[0] + l[1] + l[2], l[0] + "{\n" + l[2], true},
		"the copy ends in a line":  {l[0] + l[1], l[0] + l[1][:40], true},
		"shorter":                  {l[0], l[0] + l[1], false},
		"longer, but diverged":     {l[0] + other + l[2], l[0] + l[1], false},
		"longer, but with a hole":  {l[0] + l[2] + l[3], l[0] + l[1], false},
		"longer, in another order": {l[0] + l[2] + l[1] + l[3], l[0] + l[1] + l[2], false},
	} {
		saved := filepath.Join(t.TempDir(), "saved")
		if err := os.WriteFile(saved, []byte(test.saved), 0o600); err != nil {
			t.Fatal(err)
		}
		set := files{"log": test.file}.fileSet(t)
		if got := set.HasEntriesOf(t.Context(), set.Handle("log"), saved); got != test.want {
			t.Errorf("%s: got %t, want %t", name, got, test.want)
		}
	}
}

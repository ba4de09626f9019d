package audit

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

func TestALossLineExcusesOnlyEntriesMissingAfterTheRestoredOnes(t *testing.T) {
	start, c := time.Date(2026, 3, 1, 9, 0, 0, 0, time.UTC), newChain(Head{})
	var lines [][]byte
	for i := range 5 {
		lines = append(lines, c.append(nil, new(encoder).line(start.Add(time.Duration(i)*time.Minute), &Entry{Action: "status"})))
	}
	files, unknown := FileSet{Dir: t.TempDir()}, func(Head) time.Time { return time.Time{} }
	write := func(name string, text []byte) {
		if err := os.WriteFile(filepath.Join(files.Dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("log", slices.Concat(lines[:3]...))
	end := files.LossLine(start.Add(time.Hour), unknown)
	if write("end", end); files.LossLine(start.Add(2*time.Hour), unknown) != nil {
		t.Error("the log would end twice")
	}
	// Release 0.7.0 wrote the golden file.
	if want, err := os.ReadFile("testdata/audit-lost-1.golden"); err != nil || !bytes.Equal(end, want) {
		t.Errorf("got the line %s, want %s, %v", end, want, err)
	}
	loss := []Loss{{4, start.Add(2 * time.Minute), start.Add(time.Hour)}}
	for name, test := range map[string]struct {
		lines, faults, gaps int
		lost                []Loss
	}{"restored": {3, 0, 0, loss}, "its last entry removed": {2, 1, 2, loss}, "the lost entries put back": {5, 0, 0, nil}} {
		text := slices.Concat(lines[:test.lines]...)
		write("log", text)
		if again := files.LossLine(start.Add(2*time.Hour), unknown); (again != nil) != (test.lost == nil) {
			t.Errorf("%s: a second restore adds %q", name, again)
		}
		_, saved, _ := splitLine(bytes.TrimSpace(lines[min(test.lines, 3)-1]))
		s := &Search{Anchors: []Anchor{{Head: saved, At: start}, {Head: c.head, At: start.Add(5 * time.Minute)}}}
		if s.Files(t.Context(), files); len(s.Gaps) != test.gaps || len(s.Anchors) > 0 || !slices.Equal(s.Lost, test.lost) {
			t.Errorf("%s: the search has the gaps %v and %v, and misses %v", name, s.Gaps, s.Lost, s.Anchors)
		}
		check := NewCheck(nil)
		err := check.Read(bytes.NewReader(append(text, end...)))
		if r := check.Report(); err != nil || len(r.Faults) != test.faults || !slices.Equal(r.Lost, test.lost) {
			t.Errorf("%s: the check reports %+v, %v", name, r, err)
		}
	}
}

// A restore reported a gap from the drain of a node until the restore, however long ago the drain was.
func TestTheClosedLogOfADrainedNodeGetsNoLossLine(t *testing.T) {
	files, c := FileSet{Dir: t.TempDir()}, newChain(Head{})
	if err := os.WriteFile(filepath.Join(files.Dir, "log"), c.append(nil, new(encoder).line(time.Now(), &Entry{Action: ActionEnd})), 0o600); err != nil {
		t.Fatal(err)
	}
	if line := files.LossLine(time.Now(), func(Head) time.Time { return time.Time{} }); line != nil {
		t.Errorf("got %s", line)
	}
}

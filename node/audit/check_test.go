package audit_test

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom"
	"cloakroom/internal/test/golden"
	"cloakroom/node/audit"
)

// record returns a log of n entries, and the head after each.
func record(t *testing.T, n int) (lines [][]byte, heads []audit.Head) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := &faultyFile{free: -1}
		log := open(t, f, audit.Config{Sync: audit.SyncEach})
		for range n {
			write(t, log, nil)
			head, all := log.Head()
			if !all {
				t.Error("an entry that was synced is not in the head")
			}
			heads = append(heads, head)
		}
		closeLog(t, log)
		lines = slices.Collect(bytes.Lines(f.bytes))
	})
	return lines, heads
}

func check(t *testing.T, kept []audit.Head, files ...[]byte) audit.Report {
	t.Helper()
	c := audit.NewCheck(kept)
	for _, file := range files {
		if err := c.Read(bytes.NewReader(file)); err != nil {
			t.Fatal(err)
		}
	}
	return c.Report()
}

func TestAWholeLogIsProvenUpToItsLastHead(t *testing.T) {
	lines, heads := record(t, 9)
	r := check(t, []audit.Head{heads[2], heads[6]}, slices.Concat(lines[:4]...), slices.Concat(lines[4:]...))
	if r.Entries != 9 || r.First != 1 || r.Last != heads[8] || r.Proven != 7 || len(r.Faults) != 0 || len(r.Absent) != 0 || r.Torn != 0 || r.Begun != 0 {
		t.Errorf("got %+v", r)
	}
	if r := check(t, heads[:6], slices.Concat(lines[4:]...)); r.First != 5 || r.Proven != 1 || len(r.Faults) != 0 || len(r.Absent) != 0 {
		t.Errorf("without its first file: got %+v", r)
	}
}

func TestCheckDetectsChangedRemovedReorderedOrRepeatedEntries(t *testing.T) {
	lines, heads := record(t, 9)
	clone := func() [][]byte {
		other := make([][]byte, len(lines))
		for i := range lines {
			other[i] = bytes.Clone(lines[i])
		}
		return other
	}
	for name, change := range map[string]func(all [][]byte) [][]byte{
		"a name changed": func(all [][]byte) [][]byte {
			all[4] = bytes.Replace(all[4], []byte("renderer"), []byte("somebody"), 1)
			return all
		},
		"an entry taken out":  func(all [][]byte) [][]byte { return slices.Delete(all, 4, 5) },
		"two entries swapped": func(all [][]byte) [][]byte { all[4], all[5] = all[5], all[4]; return all },
		"an entry twice":      func(all [][]byte) [][]byte { return slices.Insert(all, 4, all[4]) },
		"an entry cut short":  func(all [][]byte) [][]byte { all[4] = append(all[4][:50], '\n'); return all },
		"the end taken off":   func(all [][]byte) [][]byte { return all[:6] },
		"the first taken off and numbered anew": func(all [][]byte) [][]byte {
			other, _ := record(t, 3)
			return other
		},
	} {
		r := check(t, heads[8:], slices.Concat(change(clone())...))
		if len(r.Faults) == 0 && len(r.Absent) == 0 {
			t.Errorf("%s: not found: %+v", name, r)
		}
	}
	// A change to any byte of an entry in the middle is detected.
	for i := range lines[4][:len(lines[4])-1] {
		all := clone()
		all[4][i] ^= 1
		if r := check(t, heads[8:], slices.Concat(all...)); len(r.Faults) == 0 {
			t.Fatalf("byte %d changed: not found", i)
		}
	}
}

func TestTheHashChainContinuesAfterARestart(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	var kept []audit.Head
	for life := range 3 {
		f, after, err := audit.OpenFile(path)
		if err != nil {
			t.Fatal(err)
		}
		log, err := audit.New(audit.Config{File: f, After: after, Sync: audit.SyncEach})
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			write(t, log, nil)
		}
		head, _ := log.Head()
		kept = append(kept, head)
		closeLog(t, log)
		if life == 1 { // a crash in the middle of a line
			if err := appendTo(path, `{"v":2,"time":"20`); err != nil {
				t.Fatal(err)
			}
		}
	}
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	r := check(t, kept, data)
	if r.Entries != 6 || r.Last.Seq != 6 || r.Proven != 6 || r.Torn != 1 || len(r.Faults) != 0 || len(r.Absent) != 0 || r.Begun != 0 {
		t.Errorf("got %+v", r)
	}

	// A log whose file was removed starts over, and the check detects that.
	fresh, _ := record(t, 8)
	if r := check(t, kept, data, slices.Concat(fresh...)); r.Begun != 1 || len(r.Faults) != 0 {
		t.Errorf("begun anew: got %+v", r)
	}
	if r := check(t, kept, slices.Concat(fresh...)); len(r.Absent) != 3 {
		t.Errorf("the old file is not missed: %+v", r)
	}
}

// The hashes use no key, so anybody can put a forged log in front of the real one, or change the first
// entry of a later file. Both used to count as proven by the heads that follow.
func TestOnlyEntriesThatChainToAKnownHeadCountAsProven(t *testing.T) {
	lines, heads := record(t, 9)
	log := slices.Concat(lines...)
	forged, _ := record(t, 4)
	if r := check(t, heads[8:], slices.Concat(forged...), log); r.Proven != 9 || len(r.Faults) != 1 || r.Faults[0].Line != 5 {
		t.Errorf("a log before the log: %+v", r)
	}
	fresh, later := record(t, 3)
	if r := check(t, []audit.Head{heads[6], later[2]}, log, slices.Concat(fresh...)); r.Entries != 12 || r.Proven != 10 || r.Begun != 1 || len(r.Faults) != 0 {
		t.Errorf("entries after the last head of a log that began anew: %+v", r)
	}
	lines[4] = bytes.Replace(lines[4], []byte("renderer"), []byte("somebody"), 1)
	if r := check(t, heads[8:], slices.Concat(lines[4:]...)); r.First != 5 || r.Entries != 5 || r.Proven != 4 {
		t.Errorf("the first of a later file: %+v", r)
	}
}

// If the disk had no room for just the last byte of a line, the entry's number was used again, which
// looked like a forgery.
func TestTheLogStillVerifiesAfterAFullDiskCutsOffANewline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &faultyFile{free: -1}
		log := open(t, f, audit.Config{})
		write(t, log, nil)
		f.set(func(f *faultyFile) { f.free = len(f.bytes) - 1 }) // room for all but the last byte of a second line of the same length
		write(t, log, cloakroom.ErrAuditUnavailable)
		f.set(func(f *faultyFile) { f.free = -1 })
		write(t, log, nil)
		closeLog(t, log)
		if r := check(t, nil, f.bytes); r.Entries != 3 || len(r.Faults) != 0 || r.Torn != 0 {
			t.Errorf("got %+v", r)
		}
	})
}

func appendTo(path, text string) error {
	f, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	if _, err := f.WriteString(text); err != nil {
		return err
	}
	return f.Close()
}

// An entry becomes the head only after it is synced. Otherwise a crash could lose it, and it would be
// reported missing for ever.
func TestALineBecomesTheHeadOnlyAfterItsSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &faultyFile{free: -1}
		log := open(t, f, audit.Config{})
		write(t, log, nil)
		if head, all := log.Head(); all || head != (audit.Head{}) {
			t.Errorf("before the sync: head %d, all %v", head.Seq, all)
		}
		advance(time.Second)
		if head, all := log.Head(); !all || head.Seq != 1 {
			t.Errorf("after it: head %d, all %v", head.Seq, all)
		}
		closeLog(t, log)
	})
}

func TestCheckRefusesALineOf2MiB(t *testing.T) {
	c := audit.NewCheck(nil)
	if err := c.Read(strings.NewReader(strings.Repeat("x", 2<<20))); err == nil {
		t.Error("a line of 2 MiB was taken for an entry")
	}
}

// A node continued whatever it found in its file, and its next head proved that too.
func TestAHeadDoesNotProveEntriesFromBeforeTheLastRestart(t *testing.T) {
	lines, heads := record(t, 5)
	synctest.Test(t, func(t *testing.T) {
		f := &faultyFile{free: -1}
		log := open(t, f, audit.Config{After: heads[4]})
		advance(2 * time.Second) // an idle log is synced too
		if head, all := log.Head(); head.Seq != 0 || !all {
			t.Errorf("before its first entry, the log has the head %d, %v", head.Seq, all)
		}
		write(t, log, nil)
		write(t, log, nil)
		advance(time.Second)
		head, _ := log.Head()
		closeLog(t, log)
		r := check(t, []audit.Head{heads[2], head}, slices.Concat(lines...), f.bytes)
		want := []audit.Range{{First: 4, Last: 5, Reason: audit.ReasonBeforeStart, Line: 4}}
		if r.Proven != 5 || !slices.Equal(r.Unproven, want) || len(r.Faults) > 0 {
			t.Errorf("got %+v", r)
		}
	})
}

func TestOnlyTheFirstEntryWrittenAfterARestartHasTheRestartMark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &faultyFile{}
		log := open(t, f, audit.Config{Sync: audit.SyncEach, After: audit.Head{Seq: 7}})
		entry := &audit.Entry{Action: "status", Outcome: "ok"}
		if log.Note(entry) {
			t.Error("an entry fits on a full disk")
		}
		f.set(func(f *faultyFile) { f.free = -1 })
		log.Note(entry)
		log.Note(entry)
		closeLog(t, log)
		golden.Check(t, "testdata/restart-1.golden", f.bytes)
	})
}

func TestALineThatDiffersOnlyInTheCaseOfItsHashIsNotProven(t *testing.T) {
	lines, heads := record(t, 3)
	hash := lines[2][len(lines[2])-67:]
	copy(hash, bytes.ToUpper(hash))
	if r := check(t, heads[2:], slices.Concat(lines...)); r.Proven != 0 || !slices.Equal(r.Ignored, []uint64{3}) {
		t.Errorf("got %+v", r)
	}
}

package audit_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom/internal/sysapi"
	"cloakroom/internal/test/golden"
	"cloakroom/node/audit"
)

func day(n int) time.Time { return time.Date(2026, 1, 29+n, 0, 0, 0, 0, time.UTC) }

// fiveDays returns a line for each day. At noon of day n, somebody reads person n.
func fiveDays(t *testing.T) []string {
	var now time.Time
	reads, log := newReads(t, audit.Config{Now: func() time.Time { return now }})
	for n := range 5 {
		now = day(n).Add(12 * time.Hour)
		read(t, reads, nil, n)
	}
	return slices.Collect(strings.Lines(string(log.Recent(nil))))
}

func gzipped(text string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	w.Write([]byte(text))
	w.Close()
	return b.String()
}

type files map[string]string

func (f files) fileSet(t *testing.T) audit.FileSet {
	dir := t.TempDir()
	for name, text := range f {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return audit.FileSet{Dir: dir, Live: "log"}
}

func TestASearchFindsAllOrSaysWhatIsMissing(t *testing.T) {
	l := fiveDays(t)
	rest, all := l[2]+l[3]+l[4], []int{0, 1, 2, 3, 4}
	check := audit.NewCheck(nil)
	if err := check.Read(strings.NewReader(l[0] + l[1] + rest)); err != nil || len(check.Report().Faults) > 0 {
		t.Fatalf("the lines do not verify: %v", err)
	}
	daily := files{"log.10.gz": gzipped(l[0]), "log.9": l[1], "log-20260131.gz": gzipped(l[2]), "log.000000001": l[3], "log": l[4], "log.txt": "notes"}
	for name, c := range map[string]struct {
		files  files
		span   audit.Span
		want   []int
		gap    string
		absent int
	}{
		"rotated":          {files: daily, want: all},
		"one day":          {files: daily, span: audit.Span{From: day(2), To: day(3)}, want: []int{2}},
		"late in the hour": {files: daily, span: audit.Span{From: day(4).Add(750 * time.Minute)}, want: []int{4}},
		"being compressed": {files: files{"log.1": l[0] + l[1], "log.1.gz": gzipped(l[0]), "log": rest}, want: all},
		"repeated":         {files: files{"log.1.gz": gzipped(l[0] + l[1] + l[2]), "log": "\n" + l[1] + rest}, want: all},
		"all repeated":     {files: files{"log.1.gz": gzipped(l[0]), "log.2.gz": gzipped("\n" + l[0] + l[1]), "log": rest}, want: all},
		"torn":             {files: files{"log.1": l[0] + l[1] + l[2][:40], "log": rest}, want: all},
		"start deleted":    {files: files{"log": rest}, want: all[2:], gap: "entries 1 to 2"},
		"deleted long ago": {files: files{"log": rest}, span: audit.Span{From: day(4)}, want: all[4:]},
		"start backdated":  {files: files{"log": strings.Replace(rest, "2026-01-31", "2026-01-01", 1)}, span: audit.Span{From: day(1)}, want: all[3:], gap: "entries 1 to 2"},
		"middle deleted":   {files: files{"log.2": l[0], "log": rest}, span: audit.Span{To: day(2)}, want: all[:1], gap: "entries 2 to 2"},
		"end deleted":      {files: files{"log": l[0]}, want: all[:1], absent: 1},
		"begun anew":       {files: files{"log": l[0] + l[0]}, want: []int{0, 0}, gap: "starts again", absent: 1},
		"edited":           {files: files{"log": strings.Replace(l[0], "web", "bob", 1) + l[1] + rest}, want: all[1:], gap: "was changed"},
		"unknown packing":  {files: files{"log.1.xz": "\xfd7zXZ", "log": l[1] + rest}, want: all[1:], gap: "log.1.xz cannot be read"},
	} {
		t.Run(name, func(t *testing.T) {
			var got []int
			s := audit.Search{Query: audit.Query{Principal: "web", Span: c.span.WholeHours()}, Keys: monthly,
				Anchors: []audit.Anchor{{Head: check.Report().Last, At: day(5)}},
				Found:   func(l *audit.Line) { got = append(got, slices.Index(ids(all...), l.People[0])) }}
			s.Files(t.Context(), c.files.fileSet(t))
			if !slices.Equal(got, c.want) || len(s.Anchors) != c.absent {
				t.Errorf("got %v and %d absent heads, want %v and %d", got, len(s.Anchors), c.want, c.absent)
			}
			wantGap(t, s.Gaps, c.gap)
		})
	}
}

func TestASearchThatRunsOutOfTimeSaysSo(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	s := audit.Search{Query: audit.Query{Principal: "web"}, Keys: monthly, Found: func(*audit.Line) { cancel() }}
	s.Files(ctx, files{"log": strings.Join(fiveDays(t), "")}.fileSet(t))
	wantGap(t, s.Gaps, "ran out of time")
}

func TestASearchReportsAGapForOldReadEntriesThatNameNoPeople(t *testing.T) {
	old, err := os.ReadFile("testdata/lines-v2.ndjson")
	if err != nil {
		t.Fatal(err)
	}
	wantNamed(t, old, 1, 0, "older program")
}

func TestAnExportFindsARotatedFileAndRefusesNonLogFiles(t *testing.T) {
	l := fiveDays(t)
	shelf := files{"log": l[0], "node.key": "secret", "log.1.json": `{"no":"entry"}`}.fileSet(t)
	handles, err := shelf.Files(t.Context())
	if err != nil || len(handles) != 1 {
		t.Fatal(handles, err)
	}
	rotated := files{"log.1": l[0], "log": l[1]}.fileSet(t)
	if got, err := rotated.Piece(t.Context(), handles[0], 5, 50); err != nil || string(got) != l[0][5:55] {
		t.Errorf("got %q, %v", got, err)
	}
	for _, name := range []string{"node.key", "log.1/../node.key", "log.1.json"} {
		if _, err := shelf.Piece(t.Context(), strings.Repeat("0", 32)+"z:"+name, 0, 50); err == nil {
			t.Errorf("%s was exported", name)
		}
	}
}

// The search used to stop at a file that began with a future date, and report its answer as complete.
func TestAFileThatBeginsUnderAWrongClockIsSearched(t *testing.T) {
	var now time.Time
	reads, log := newReads(t, audit.Config{Now: func() time.Time { return now }})
	for n, date := range []int{0, 100, 2, 3} {
		now = day(date)
		read(t, reads, nil, n)
	}
	l := slices.Collect(strings.Lines(string(log.Recent(nil))))
	for _, f := range []files{{"log.1": l[0], "log": l[1] + l[2] + l[3]}, {"log.2": l[0], "log.1": l[1] + l[2], "log": l[3]}} {
		found := 0
		s := audit.Search{Query: audit.Query{Principal: "web", Span: audit.Span{To: day(5)}}, Keys: monthly, Now: day(5), Found: func(*audit.Line) { found++ }}
		if s.Files(t.Context(), f.fileSet(t)); found != 3 || len(s.Gaps) > 0 {
			t.Errorf("found %d of 3 reads, gaps %q", found, s.Gaps)
		}
	}
}

// The line must not have "fresh", because release 0.9.0 would take its time for the start of its people.
func TestADepositLineWithTheTimeItsIDWasDrawnMatchesItsGoldenFile(t *testing.T) {
	const path = "testdata/drawn-1.golden"
	reads, log := newReads(t, audit.Config{Now: func() time.Time { return day(1) }})
	deposit := &audit.Entry{Principal: "web", Action: "deposit", Effect: audit.EffectCreated, Drawn: day(0), Outcome: "ok"}
	if err := reads.Write(t.Context(), deposit, ids(1)); err != nil {
		t.Fatal(err)
	}
	golden.Check(t, path, log.Recent(nil))

	s := audit.Search{Query: audit.Query{People: ids(1, 2)}, Keys: monthly, Found: func(*audit.Line) {}}
	s.Files(t.Context(), files{"log": string(golden.Read(t, path))}.fileSet(t))
	if !slices.Equal(s.Fresh, ids(1)) || !s.FirstCall.Equal(day(0)) {
		t.Errorf("got the fresh people %v since %v, want %v since %v", s.Fresh, s.FirstCall, ids(1), day(0))
	}
}

// Release 0.9.0 wrote the golden file.
func TestADepositLineWithTheFreshFlagMatchesItsGoldenFile(t *testing.T) {
	const path = "testdata/fresh-1.golden"
	reads, log := newReads(t, audit.Config{Now: func() time.Time { return day(0) }})
	deposit := &audit.Entry{Principal: "web", Action: "deposit", Effect: audit.EffectCreated, Fresh: true, Outcome: "ok"}
	if err := reads.Write(t.Context(), deposit, ids(1)); err != nil {
		t.Fatal(err)
	}
	golden.Check(t, path, log.Recent(nil))

	s := audit.Search{Query: audit.Query{People: ids(1, 2)}, Keys: monthly, Found: func(*audit.Line) {}}
	s.Files(t.Context(), files{"log": string(golden.Read(t, path))}.fileSet(t))
	if !slices.Equal(s.Fresh, ids(1)) || len(s.Gaps) > 0 {
		t.Errorf("got the fresh people %v and the gaps %v, want %v and none", s.Fresh, s.Gaps, ids(1))
	}
}

// The numbers of an earlier node's log made a hole with those of the next, and hid that a later log was lost.
func TestASearchKeepsTheNumbersOfTwoChainsApart(t *testing.T) {
	earlier := fiveDays(t)
	var now time.Time
	reads, log := newReads(t, audit.Config{Now: func() time.Time { return now }})
	for n := range 9 {
		now = day(10 + n)
		read(t, reads, nil, n)
	}
	later := slices.Collect(strings.Lines(string(log.Recent(nil))))
	var list sysapi.AuditHeadList
	for i, chain := range [][]string{earlier[:2], later} {
		first, last := anchorOf(chain[0]), anchorOf(chain[len(chain)-1])
		life := fmt.Sprint(i)
		list.Heads = append(list.Heads, sysapi.AuditHead{Life: life, Seq: last.Head.Seq, Hash: fmt.Sprintf("%x", last.Head.Hash), At: last.At})
		list.Chains = append(list.Chains, sysapi.AuditChain{Lives: []string{life}, Began: first.At, Seen: last.At, FromStart: true, First: 1})
	}
	list.Chains[1].First = 5
	want, err := audit.Expect("", list)
	if err != nil {
		t.Fatal(err)
	}
	const trim = "entries 1 to 4, before 2026-02-13T00:00:00Z, are missing, because audit.keep has deleted them"
	both := files{"log.1": earlier[0] + earlier[1], "log": strings.Join(later[4:], "")}
	for name, c := range map[string]struct {
		files  files
		span   audit.Span
		gaps   []string
		absent int
	}{
		"all":                     {files: both, gaps: []string{trim}},
		"the earlier node's time": {files: both, span: audit.Span{To: day(8)}},
		"the earlier log is lost": {files: files{"log": both["log"]}, gaps: []string{trim}, absent: 1},
	} {
		s := audit.Search{Query: audit.Query{Principal: "web", Span: c.span}, Keys: monthly, Found: func(*audit.Line) {},
			Anchors: slices.Clone(want.Anchors), Expected: want}
		if s.Files(t.Context(), c.files.fileSet(t)); !slices.Equal(s.Gaps, c.gaps) || len(s.Anchors) != c.absent {
			t.Errorf("%s: got %q and %d absent heads, want %q and %d", name, s.Gaps, len(s.Anchors), c.gaps, c.absent)
		}
	}

	lostLater := audit.Anchor{Head: anchorOf(later[1]).Head, At: day(11)}
	s := audit.Search{Query: audit.Query{Principal: "web", Span: audit.Span{From: day(10)}}, Keys: monthly, Anchors: []audit.Anchor{lostLater}}
	s.Files(t.Context(), files{"log.1": earlier[0] + earlier[1], "log": strings.Join(earlier[2:], "")}.fileSet(t))
	if len(s.Anchors) != 1 {
		t.Error("the head of a later log counts as found, because a skipped file has its number")
	}
}

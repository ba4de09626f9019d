package audit_test

import (
	"bytes"
	"context"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/crypto/chacha20poly1305"

	"cloakroom/node/audit"
)

type testAEAD struct{ cipher.AEAD }

func (testAEAD) Destroy() {}

func monthlyAEAD(year int, month time.Month) (audit.AEAD, error) {
	aead, err := chacha20poly1305.NewX(fmt.Appendf(nil, "%16d%16d", year, month))
	return testAEAD{aead}, err
}

// newKeys replaces the keys in the middle of a month.
var newKeys = []audit.Replacement{{At: day(10),
	Keys:      func(year int, month time.Month) (audit.Cipher, error) { return monthly(-year, month) },
	ActorKeys: func(year int, month time.Month) (audit.AEAD, error) { return monthlyAEAD(-year, month) }}}

const smallSection = 8 << 10

// indexedLog is a log on disk with its index.
type indexedLog struct {
	t     testing.TB
	files audit.FileSet
	cfg   audit.IndexConfig
	index *audit.Index
	room  int64
}

func newIndexedLog(t testing.TB, sectionBytes int64) *indexedLog {
	l := &indexedLog{t: t, files: audit.FileSet{Dir: t.TempDir(), Live: "log"}, room: 1 << 40}
	l.cfg = audit.IndexConfig{Dir: filepath.Join(l.files.Dir, "index"), Replaced: newKeys, SectionBytes: sectionBytes, Yield: func() {},
		Key: func() (audit.AEAD, error) { return monthlyAEAD(0, 0) }, Room: func() int64 { return l.room }}
	l.index = audit.NewIndex(l.cfg)
	return l
}

func (l *indexedLog) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// store replaces the files of the log.
func (l *indexedLog) store(f files) {
	old, _ := filepath.Glob(filepath.Join(l.files.Dir, "log*"))
	for _, path := range old {
		l.must(os.Remove(path))
	}
	for name, text := range f {
		if strings.HasSuffix(name, ".gz") {
			text = gzipped(text)
		}
		l.must(os.WriteFile(filepath.Join(l.files.Dir, name), []byte(text), 0o600))
	}
}

func (l *indexedLog) update() []string {
	l.t.Helper()
	l.must(l.index.Update(l.t.Context(), []audit.FileSet{l.files}))
	paths, _ := filepath.Glob(filepath.Join(l.cfg.Dir, "*"))
	return paths
}

// answer is all that a search says.
type answer struct {
	Lines   map[string]bool
	Gaps    []string
	Absent  []uint64
	Lost    []audit.Loss
	Unnamed time.Time
}

func (a answer) complete() bool { return len(a.Gaps)+len(a.Absent) == 0 }

// ask scans the whole log if index is nil.
func (l *indexedLog) ask(index *audit.Index, q audit.Query, anchors ...audit.Anchor) answer {
	a := answer{Lines: map[string]bool{}}
	s := audit.Search{Query: q, Keys: monthly, ActorKeys: monthlyAEAD, Replaced: newKeys, Index: index, Anchors: slices.Clone(anchors),
		Found: func(line *audit.Line) { a.Lines[fmt.Sprint(*line)] = true }}
	s.Files(l.t.Context(), l.files)
	for _, anchor := range s.Anchors {
		a.Absent = append(a.Absent, anchor.Head.Seq)
	}
	a.Gaps, a.Lost, a.Unnamed = slices.Sorted(slices.Values(s.Gaps)), s.Lost, s.Unnamed
	return a
}

// shop writes the lines of a shop with the real writer, on a fake clock.
type shop struct {
	t      testing.TB
	r      *rand.Rand
	age    atomic.Int64
	log    *audit.Log
	reads  *audit.Reads
	actors *audit.Actors
}

func newShop(t testing.TB, r *rand.Rand, file audit.File) *shop {
	s := &shop{t: t, r: r, actors: audit.NewActors(monthlyAEAD, newKeys...)}
	_, s.log = newReads(t, audit.Config{File: file, Deadline: 1e4 * time.Hour, Now: s.now})
	s.reads, _ = audit.NewReads(s.log, monthly, newKeys...)
	return s
}

func (s *shop) now() time.Time { return day(0).Add(time.Duration(s.age.Load())) }

// call records a read or a write of so many people among all.
func (s *shop) call(after time.Duration, people, all int) {
	s.age.Add(int64(after))
	e, numbers := sampleRead(), make([]int, people)
	for i := range numbers {
		numbers[i] = s.r.IntN(all)
	}
	e.Request = fmt.Appendf(nil, "%016x%016x", s.r.Uint64(), s.r.Uint64())
	var err error
	if s.r.IntN(2) == 0 {
		e.Actor, _ = s.actors.Encrypt(fmt.Append(nil, "staff-", s.r.IntN(3)), s.now())
	}
	if s.r.IntN(10) == 0 {
		e.Action = "update"
		err = s.reads.Write(s.t.Context(), e, ids(numbers...))
	} else {
		err = s.reads.Record(e, ids(numbers...))
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *shop) lines() []string { return slices.Collect(strings.Lines(string(s.log.Recent(nil)))) }

// twoMonths returns about ten small sections, in which each of 20 people occurs often.
func twoMonths(t testing.TB, r *rand.Rand, more ...audit.Entry) []string {
	s := newShop(t, r, nil)
	for i := range 160 {
		s.call(time.Duration(r.Int64N(int64(16*time.Hour))), r.IntN(6), 20)
		if r.IntN(100) == 0 {
			s.call(time.Second, 700, 10_000) // longer than a section
		}
		if i%40 == 20 && i/40 < len(more) {
			s.log.Note(&more[i/40])
		}
	}
	return s.lines()
}

func anchorOf(line string) (a audit.Anchor) {
	var entry struct {
		Seq  uint64
		Hash string
		Time time.Time
	}
	json.Unmarshal([]byte(line), &entry)
	hex.Decode(a.Head.Hash[:], []byte(entry.Hash))
	a.Head.Seq, a.At = entry.Seq, entry.Time
	return a
}

// editLines returns a copy of the lines with one accident or forgery. A removed line stays as an empty string.
func editLines(r *rand.Rand, lines []string) []string {
	lines, at := slices.Clone(lines), 3+r.IntN(len(lines)-3)
	hide := func(line string) string { return strings.Replace(line, `"people":[`, `"peopl_":[`, 1) }
	switch r.IntN(7) {
	case 0:
		lines[at] = hide(lines[at])
	case 1:
		lines[at] = ""
	case 2:
		clear(lines[at:])
	case 3:
		lines[at] = lines[at][:50] + "\n" + lines[at]
	case 4:
		lines[at] = "\n" + lines[at-2] + lines[at-1] + lines[at]
	case 5: // the lines keep their places, and are no entries
		for i := at; i < min(at+r.IntN(60), len(lines)); i++ {
			lines[i] = strings.Replace(lines[i], `"seq"`, `"se_"`, 1)
		}
	case 6: // some hashes are computed anew
		hash := anchorOf(lines[at-1]).Head.Hash
		for i, end := at, min(at+r.IntN(200), len(lines)); i < end; i++ {
			covered, _, _ := strings.Cut(strings.Replace(hide(lines[i]), `"ok"`, `"no"`, 1), `,"hash"`)
			hash = sha256.Sum256(append(hash[:], covered...))
			lines[i] = fmt.Sprintf("%s,\"hash\":\"%x\"}\n", covered, hash)
		}
	}
	return lines
}

// layOut cuts lines into files, in the same way for the same seed.
func layOut(seed uint64, lines []string) files {
	r, f := rand.New(rand.NewPCG(seed, 1)), files{}
	for n := r.IntN(4); n > 0; n-- {
		cut := r.IntN(len(lines))
		f[fmt.Sprint("log.", n, []string{"", ".gz"}[r.IntN(2)])], lines = strings.Join(lines[:cut], ""), lines[cut:]
	}
	f["log"] = strings.Join(lines, "")
	return f
}

func (l *indexedLog) editIndex(r *rand.Rand, paths []string) {
	for _, path := range paths {
		data, _ := os.ReadFile(path)
		switch r.IntN(6) {
		case 0:
			data[r.IntN(len(data))] ^= 1
		case 1:
			data[len(data)-17] ^= 1 // in the last bucket
		case 2:
			data = data[:r.IntN(len(data))]
		case 3:
			data, _ = os.ReadFile(paths[r.IntN(len(paths))])
		}
		l.must(os.WriteFile(path, data, 0o600))
	}
}

func TestAnIndexedSearchEqualsAScan(t *testing.T) {
	t.Parallel()
	seeds := uint64(60)
	if testing.Short() {
		seeds = 6
	}
	for seed := range seeds {
		r, l := rand.New(rand.NewPCG(seed, 0)), newIndexedLog(t, smallSection)
		older := []audit.Entry{{Action: "erase", Outcome: "intent"}, {Action: "audit-gap", Times: 3}, *sampleRead()}
		lines := twoMonths(t, r, older[:max(r.IntN(9)-5, 0)]...)
		anchors := []audit.Anchor{anchorOf(lines[r.IntN(len(lines))]), anchorOf(lines[len(lines)-1])}
		queries, truth := make([]audit.Query, 4), make([]answer, 4)
		l.store(layOut(seed, lines))
		for i := range queries {
			from := r.IntN(50)
			queries[i] = audit.Query{People: ids(r.IntN(20), r.IntN(40)), History: r.IntN(2) == 0,
				Span: []audit.Span{{}, {}, {From: day(from)}, {From: day(from), To: day(from + 9)}}[i]}
			if i >= 2 && seed%2 == 1 {
				queries[i].People = nil
				queries[i].Principal = "web"
			}
			if queries[i].History && r.IntN(2) == 0 {
				queries[i].Actor = "staff-1"
			}
			truth[i] = l.ask(nil, queries[i], anchors...)
		}
		// compare wants the answer of a scan. If the index and the log differ, the true answer will do, or a gap.
		compare := func(when string, exact bool) {
			for i, q := range queries {
				got, scan := l.ask(l.index, q, anchors...), l.ask(nil, q, anchors...)
				further := !q.To.IsZero() && when == "indexed with an edit" // the indexed search sees edits after its span
				if !reflect.DeepEqual(got, scan) && (exact && !further || got.complete() && !maps.Equal(got.Lines, truth[i].Lines)) {
					t.Fatalf("seed %d, %s, query %d: %d lines, %q, %v; a scan has %d lines, %q, %v",
						seed, when, i, len(got.Lines), got.Gaps, got.Absent, len(scan.Lines), scan.Gaps, scan.Absent)
				}
			}
		}
		compare("without an index", true)
		paths := l.update()
		compare("indexed", true)
		l.editIndex(r, paths)
		compare("with an edited index", len(truth[0].Gaps) < 2) // reads of an older release may be counted twice
		l.update()
		l.store(layOut(seed, editLines(r, lines)))
		compare("edited after indexing", false)
		l.must(os.RemoveAll(l.cfg.Dir))
		l.update()
		compare("indexed with an edit", true)
		l.store(layOut(seed, lines))
		compare("after the edit was undone", false)
	}
}

// A query for a caller read each file from start to end, and a node without audit.max_size has only one.
func TestAQueryForAShortTimeReadsNoMoreOfALongerLog(t *testing.T) {
	s := newShop(t, rand.New(rand.NewPCG(1, 0)), nil)
	for i := range 800 {
		if i == 100 { // one entry has a wrong time
			s.call(600*time.Hour, 3, 1000)
			s.age.Add(int64(-600 * time.Hour))
		}
		s.call(time.Hour, 3, 1000)
	}
	lines := s.lines()
	l := newIndexedLog(t, smallSection)
	l.store(files{"log": strings.Join(lines, "")})
	l.update()

	search := func(index *audit.Index) (found []string, read int) {
		var done, total int64
		s := audit.Search{
			Principal: "web", History: true, From: day(0).Add(695 * time.Hour), To: day(0).Add(705 * time.Hour),
			Keys: monthly, ActorKeys: monthlyAEAD, Replaced: newKeys, Index: index,
			Anchors:  []audit.Anchor{anchorOf(lines[400]), anchorOf(lines[len(lines)-1])},
			Found:    func(line *audit.Line) { found = append(found, line.Request) },
			Progress: func(moreDone, moreTotal int64) { done += moreDone; total += moreTotal },
			Yield:    func() { read++ },
		}
		s.Files(t.Context(), l.files)
		if len(s.Gaps)+len(s.Anchors) > 0 || done != total {
			t.Errorf("gaps %q, absent anchors %v, progress %d of %d", s.Gaps, s.Anchors, done, total)
		}
		return found, read
	}
	want, _ := search(nil)
	got, read := search(l.index)
	if !slices.Equal(got, want) || len(got) != 11 {
		t.Errorf("found %q, want the 11 lines %q", got, want)
	}
	if read > len(lines)/5 {
		t.Errorf("read %d of %d lines, want at most a fifth", read, len(lines))
	}
}

// While the node indexes, the file has other times, with hashes that fit them up to some line.
func TestAnIndexOfForgedTimesHidesNoEntryOfACaller(t *testing.T) {
	s := newShop(t, rand.New(rand.NewPCG(1, 0)), nil)
	for range 200 {
		s.call(time.Minute, 3, 1000)
	}
	lines := s.lines()
	year := fmt.Sprintf(`"time":"%d`, day(0).Year())
	for end := 20; end < 100; end += 20 {
		forged := slices.Clone(lines)
		var hash [sha256.Size]byte
		for i := range end {
			covered, _, _ := strings.Cut(strings.Replace(lines[i], year, `"time":"1999`, 1), `,"hash"`)
			hash = sha256.Sum256(append(hash[:], covered...))
			forged[i] = fmt.Sprintf("%s,\"hash\":\"%x\"}\n", covered, hash)
		}
		l := newIndexedLog(t, smallSection)
		l.store(files{"log": strings.Join(forged, "")})
		l.update()
		l.store(files{"log": strings.Join(lines, "")})
		got := l.ask(l.index, audit.Query{Principal: "web", History: true, From: day(0)})
		if len(got.Lines) != len(lines) || !got.complete() {
			t.Errorf("with %d forged lines: got %d of %d lines, and the gaps %q", end, len(got.Lines), len(lines), got.Gaps)
		}
	}
}

func TestAnIndexedSearchReadsTheEncryptedIndexInsteadOfTheLog(t *testing.T) {
	l, q := newIndexedLog(t, smallSection), audit.Query{People: ids(1), History: true}
	lines := twoMonths(t, rand.New(rand.NewPCG(1, 0)))
	f := files{"log.2.gz": strings.Join(lines[10:60], ""), "log.1": strings.Join(lines[60:100], ""), "log": strings.Join(lines[100:], "")}
	l.store(f)
	want := l.ask(nil, q)
	for _, path := range l.update() {
		if data, _ := os.ReadFile(path); bytes.Contains(data, []byte("resolve")) {
			t.Errorf("%s is not encrypted", path)
		}
	}
	f["log.1"], f["log"] = strings.ReplaceAll(f["log.1"], "web", "bob"), strings.Replace(f["log"], "web", "bob", 10)
	l.store(f)
	packed := []byte(gzipped(f["log.2.gz"]))
	packed[len(packed)-100]++
	l.must(os.WriteFile(filepath.Join(l.files.Dir, "log.2.gz"), packed, 0o600))
	if got := l.ask(l.index, q); !reflect.DeepEqual(got, want) || len(got.Lines) < 5 {
		t.Errorf("got %v, want %v", got, want)
	}
	forged := anchorOf(lines[80])
	forged.Head.Hash[0]++
	if got := l.ask(l.index, q, anchorOf(lines[70]), forged); !slices.Equal(got.Absent, []uint64{81}) {
		t.Errorf("absent anchors: %v, want 81", got.Absent)
	}
	l.cfg.Key = func() (audit.AEAD, error) { return monthlyAEAD(0, 1) }
	if got := l.ask(audit.NewIndex(l.cfg), q); !strings.Contains(fmt.Sprint(got.Gaps), "was changed") {
		t.Errorf("an index under a replaced key was believed: %q", got.Gaps)
	}
}

// The forged entries end early, and their times put the gap outside the span.
func TestAnIndexOfAForgedFileIsNotBelieved(t *testing.T) {
	l, s := newIndexedLog(t, smallSection), newShop(t, rand.New(rand.NewPCG(3, 0)), nil)
	for range 5 {
		s.call(24*time.Hour, 1, 1)
	}
	lines := s.lines()
	covered, _, _ := strings.Cut(strings.Replace(lines[3], `"seq":4`, `"seq":2`, 1), `,"hash"`)
	first := anchorOf(lines[0]).Head.Hash
	forged := fmt.Sprintf("%s%s,\"hash\":\"%x\"}\n", lines[0], covered, sha256.Sum256(append(first[:], covered...)))
	whole := strings.Join(lines[:4], "")
	l.store(files{"log.1": forged + strings.ReplaceAll(whole[len(forged):], `,"seq"`, `_"seq"`), "log": lines[4]})
	l.update()
	l.store(files{"log.1": whole, "log": lines[4]})
	if got := l.ask(l.index, audit.Query{People: ids(0), History: true, Span: audit.Span{From: day(2), To: day(3)}}); len(got.Lines) != 1 {
		t.Errorf("got %v", got)
	}
}

// The log in testdata was edited after it was indexed, so only its index knows the principal "web".
func TestAnIndexOfFormat1CanStillBeSearched(t *testing.T) {
	l := newIndexedLog(t, smallSection)
	l.must(os.CopyFS(l.files.Dir, os.DirFS("testdata/index-1")))
	got := l.ask(l.index, audit.Query{People: ids(0)})
	if text := fmt.Sprint(got.Lines); !got.complete() || len(got.Lines) != 3 || strings.Contains(text, "bob") {
		t.Errorf("got %v", got)
	}
}

func TestAnIndexedSearchReportsTheEntriesLostInARestore(t *testing.T) {
	l, q := newIndexedLog(t, smallSection), audit.Query{People: ids(1)}
	lines := twoMonths(t, rand.New(rand.NewPCG(1, 0)))
	l.files.Live = ""
	l.cfg.Dir = t.TempDir()
	l.index = audit.NewIndex(l.cfg)
	f := files{}
	for _, copied := range []int{20_000, len(strings.Join(lines[:150], ""))} { // a copy grows, and may end within a line
		f["log.1"] = strings.Join(lines, "")[:copied]
		l.store(f)
		l.update()
	}
	f["log.end"] = string(l.files.LossLine(day(99), func(audit.Head) time.Time { return time.Time{} }))
	l.store(f)
	l.update()
	saved, head := anchorOf(lines[149]), anchorOf(lines[155])
	got, want := l.ask(l.index, q, saved, head), l.ask(nil, q, saved, head)
	if !reflect.DeepEqual(got, want) || len(got.Lost) != 1 || !got.complete() {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestTheIndexSurvivesARenameAndIsDeletedWithItsFileOrOnAFullDisk(t *testing.T) {
	l := newIndexedLog(t, smallSection)
	lines := twoMonths(t, rand.New(rand.NewPCG(1, 0)))
	older, newer := strings.Join(lines[:80], ""), strings.Join(lines[80:], "")
	l.store(files{"log.1": older, "log": newer})
	all := l.update()
	before, _ := os.ReadFile(all[0])
	l.store(files{"log.2": older, "log": newer})
	l.index = audit.NewIndex(l.cfg)
	l.update()
	if after, _ := os.ReadFile(all[0]); !bytes.Equal(before, after) {
		t.Error("a rename or a restart has rebuilt the index")
	}
	l.store(files{"log": newer})
	if got, want := len(l.update()), len(newer)/smallSection; got != want {
		t.Errorf("%d of %d sections are left, want %d", got, len(all), want)
	}
	l.room = -1
	err := l.index.Update(t.Context(), []audit.FileSet{l.files})
	if left, _ := os.ReadDir(l.cfg.Dir); !errors.Is(err, audit.ErrNoRoom) || len(left) > 0 {
		t.Errorf("on a full disk: %v, and %d sections are left", err, len(left))
	}
}

func TestASearchForAPersonFindsTheNewestEntriesFirst(t *testing.T) {
	l := newIndexedLog(t, smallSection)
	lines := twoMonths(t, rand.New(rand.NewPCG(1, 0)))
	l.store(files{"log": strings.Join(lines, "")})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var found time.Time
	s := audit.Search{Query: audit.Query{People: ids(1, 2, 3)}, Keys: monthly, Replaced: newKeys, Index: l.index, Found: func(line *audit.Line) {
		found = line.Time
		cancel()
	}}
	s.Files(ctx, l.files)
	wantGap(t, s.Gaps, "ran out of time")
	if found.Before(anchorOf(lines[120]).At) {
		t.Errorf("the first entry found is of %s", found)
	}
}

// A file whose first line had over 64 KiB could not be listed.
func TestASearchReadsAFileThatBeginsWithAVeryLongLine(t *testing.T) {
	l, s := newIndexedLog(t, smallSection), newShop(t, rand.New(rand.NewPCG(1, 0)), nil)
	l.must(s.reads.Write(t.Context(), &audit.Entry{Action: "deposit"}, ids(make([]int, 5000)...)))
	l.store(files{"log": s.lines()[0]})
	if got := l.ask(nil, audit.Query{People: ids(0), History: true}); len(got.Lines) != 1 || !got.complete() {
		t.Errorf("got %v", got)
	}
}

// FuzzIndex indexes a log with foreign text in it, and then overwrites bytes of the index.
func FuzzIndex(f *testing.F) {
	lines := twoMonths(f, rand.New(rand.NewPCG(1, 0)))
	text, q := strings.Join(lines[:30], ""), audit.Query{People: ids(1, 2), History: true}
	f.Fuzz(func(t *testing.T, inLog, inIndex []byte, at uint16) {
		l, cut := newIndexedLog(t, smallSection), int(at)%len(text)
		l.store(files{"log": text[:cut] + string(inLog) + text[cut:]})
		for _, path := range l.update() {
			data, _ := os.ReadFile(path)
			copy(data[int(at)%len(data):], inIndex)
			l.must(os.WriteFile(path, data, 0o600))
		}
		if got, want := l.ask(l.index, q), l.ask(nil, q); !maps.Equal(got.Lines, want.Lines) || got.complete() != want.complete() {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

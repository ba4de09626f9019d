package backupstore

import (
	"context"
	"errors"
	"fmt"
	"hash/crc64"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom"
	"cloakroom/internal/backup"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/test/golden"
)

// fakeLogs stands for the nodes. Its pieces are not encrypted, and have at most 100 kB.
type fakeLogs struct {
	*testing.T
	at Location
	AuditRound
	text        map[string]string // by handle
	sent, calls int
	failAt      int
}

func newFakeLogs(t *testing.T) *fakeLogs {
	at, err := Parse(t.TempDir())
	must(t, err)
	l := &fakeLogs{T: t, at: at, text: map[string]string{}}
	l.Epoch, l.Take, l.Rewrap = 1, l.take, l.rewrap
	l.Retired, l.Intact = map[string][]string{}, func(_ backup.Piece, data []byte) bool { return !slices.Contains(data, '!') }
	return l
}

func (l *fakeLogs) take(_ context.Context, o sysapi.AuditPieceOrder) (p sysapi.EncryptedAuditPiece, _ error) {
	if l.calls++; l.calls == l.failAt {
		return p, errors.New("killed")
	}
	text, readable := l.text[o.File.Handle]
	if !readable {
		return p, cloakroom.ErrConflict
	}
	tag := func(end int64) string {
		return fmt.Sprintf("%016x", crc64.Checksum([]byte(text[max(end-128, 0):end]), crc64.MakeTable(crc64.ISO)))
	}
	p.To = min(o.From+100_000, o.File.Size)
	p.Differs, p.Tag, p.Data = o.Saved > 0 && tag(o.Saved) != o.Tag, tag(p.To), []byte(text[o.From:p.To])
	l.sent += len(p.Data)
	p.Data = append(p.Data, make([]byte, backup.Piece{From: o.From, To: p.To}.StoredSize()-int64(len(p.Data)))...)
	return p, nil
}

func (l *fakeLogs) rewrap(_ context.Context, _ string, data []byte, _ cloakroom.Epoch) ([]byte, error) {
	if l.calls++; l.calls == l.failAt {
		return nil, errors.New("killed")
	}
	return data, nil
}

// rotate begins a new file of a node.
func (l *fakeLogs) rotate(node string, first uint64) {
	n := len(l.text)
	l.Files = append(l.Files, sysapi.AuditFile{Node: node, Handle: fmt.Sprintf("%032x", n), First: first, Start: time.Now().Add(time.Duration(n) * time.Second)})
	l.grow(100)
}

func (l *fakeLogs) grow(bytes int) {
	f := &l.Files[len(l.Files)-1]
	l.text[f.Handle] += strings.Repeat(fmt.Sprintf("%9d\n", l.calls), bytes/10)
	f.Size = int64(len(l.text[f.Handle]))
	f.Needed = f.Size
}

func (l *fakeLogs) open() *AuditLogs {
	s, err := l.at.AuditLogs(l.Context(), backup.Header{})
	must(l.T, err)
	return s
}

func (l *fakeLogs) save() (onlyHere []string) {
	l.Helper()
	l.sent = 0
	onlyHere, err := l.open().Save(l.Context(), l.AuditRound)
	must(l.T, err)
	return onlyHere
}

// stored joins the pieces of one version of a file, up to the first hole.
func (l *fakeLogs) stored(handle string, version int) (text string) {
	for _, p := range l.open().Pieces(l.Context()) {
		if end := int64(len(text)); p.File == handle && p.Version == version && p.From <= end && p.To > end {
			data, err := p.Read()
			must(l.T, err)
			text += string(data[end-p.From : p.To-p.From])
		}
	}
	return text
}

func TestARoundStoresOnlyNewAuditEntries(t *testing.T) {
	l := newFakeLogs(t)
	l.rotate("n1", 1)
	l.grow(1_000_000)
	l.save()
	for range 40 {
		l.grow(4000)
		if l.save(); l.sent > 4000+smallPiece {
			t.Fatalf("a round stored %d bytes", l.sent)
		}
	}
	if n := len(l.open().Pieces(t.Context())); n > 13 {
		t.Errorf("%d pieces", n)
	}
	l.grow(100)
	l.Files[0].Needed -= 100
	if l.save(); l.sent > 0 {
		t.Error("the backups' own entries have caused a piece")
	}
}

func TestInterruptedRoundsLoseNoAuditEntry(t *testing.T) {
	l, random := newFakeLogs(t), rand.New(rand.NewPCG(1, 2))
	l.rotate("n1", 1)
	saved := map[string]int{}
	check := func(handle string) {
		text := l.stored(handle, 0)
		if len(text) < saved[handle] || !strings.HasPrefix(l.text[handle], text) {
			t.Fatalf("the folder had %d bytes of a file, and now has %d, or other ones", saved[handle], len(text))
		}
		saved[handle] = len(text)
	}
	for range 60 {
		switch random.IntN(8) {
		case 0:
			l.rotate("n1", 2)
		case 1:
			l.Epoch++
		case 2:
			l.Retired["n1"] = append(l.Retired["n1"], l.Files[0].Handle)
			l.Files = l.Files[min(1, len(l.Files)-1):]
		}
		l.grow(random.IntN(90_000))
		l.failAt = l.calls + 1 + random.IntN(3)
		if random.IntN(8) == 0 {
			l.open().Rewrap(t.Context(), l.AuditRound)
		}
		l.open().Save(t.Context(), l.AuditRound)
		for _, f := range l.Files {
			check(f.Handle)
		}
	}
	l.failAt = 0
	l.save()
	for handle := range l.text { // with the trimmed files
		check(handle)
	}
	var surplus int64
	for _, p := range l.open().Pieces(t.Context()) {
		if slices.Contains(l.Retired["n1"], p.File) && p.File != l.Files[0].Handle {
			continue
		}
		if surplus += p.To - p.From; p.Epoch != l.Epoch {
			t.Errorf("%s has an old key", p.Name())
		}
	}
	for _, f := range l.Files {
		surplus -= f.Size
	}
	if surplus != 0 {
		t.Errorf("the pieces have %d bytes more than the log", surplus)
	}
}

func TestSavedAuditLogsOfLostOrRolledBackNodesAreKept(t *testing.T) {
	l := newFakeLogs(t)
	l.rotate("n2", 1)
	l.rotate("n1", 1)
	l.grow(500)
	l.save()
	dead, own := l.Files[0].Handle, l.Files[1].Handle
	before := l.text[own]

	l.Files, l.text[own] = l.Files[1:], before[:100] // n2 is lost, and n1 runs on an old copy of its folder
	l.grow(900)
	l.save()
	l.rotate("n2", 1)
	l.Epoch++
	if only := l.save(); !slices.Equal(only, []string{"n1", "n2"}) || l.stored(own, 1) != l.text[own] || l.stored(own, 0) != before {
		t.Errorf("only the folder has %v, and its pieces are %v", only, l.open().files)
	}
	if !l.open().MakeRoom(t.Context(), l.AuditFileList) || l.stored(dead, 0) != l.text[dead] || l.stored(own, 0) != before {
		t.Errorf("after making room, the pieces are %v", l.open().files)
	}
}

func TestAMissingOrDamagedPieceIsSavedAgain(t *testing.T) {
	l := newFakeLogs(t)
	l.rotate("n1", 1)
	l.grow(400_000)
	l.save()
	p := l.open().Pieces(t.Context())[1]
	for name, damage := range map[string]func(string) error{
		"deleted": os.Remove,
		"emptied": func(path string) error { return os.Truncate(path, 0) },
		"changed": func(path string) error {
			return os.WriteFile(path, slices.Repeat([]byte("!"), int(p.StoredSize())), 0o600)
		},
	} {
		must(t, damage(l.open().String()+p.Name()))
		if l.save(); l.sent != 100_000 || l.stored(l.Files[0].Handle, 0) != l.text[l.Files[0].Handle] {
			t.Errorf("%s: the round stored %d bytes", name, l.sent)
		}
	}
}

func TestPiecesOfTrimmedAndOfMissingFilesStayAtLeast30Days(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLogs(t)
		l.rotate("n2", 1)
		for first := range uint64(3) {
			l.rotate("n1", first+1)
		}
		l.save()
		all := l.Files
		l.Retired["n1"] = []string{all[1].Handle}
		for i, step := range []struct {
			after, maxAge  time.Duration
			oldest, pieces int
			only           string
		}{
			{0, 0, 3, 4, "n1 n2"},
			{20 * day, 0, 2, 4, "n2"}, // the missing file is back
			{9 * day, 0, 2, 4, "n2"},
			{11 * day, 0, 3, 3, "n2"}, // the trimmed one expires, and the other is now old enough to go
			{29 * day, time.Hour, 3, 3, "n2"},
			{2 * day, 90 * day, 3, 3, "n2"},
			{0, 0, 3, 2, "n2"},
			{900 * day, 0, 3, 2, "n2"},
		} {
			<-time.After(step.after)
			l.Files, l.MaxAge = all[step.oldest:], step.maxAge
			if only := strings.Join(l.save(), " "); only != step.only || len(l.open().Pieces(t.Context())) != step.pieces {
				t.Errorf("step %d: only the folder has %q, and its pieces are %v", i, only, l.open().files)
			}
			if i == 0 {
				markers := slices.Sorted(slices.Values(l.open().others))
				golden.Check(t, "testdata/missing-marker-1.golden", []byte(markers[1]))
			}
		}
	})
}

func TestOtherAuditFilesAreSavedIfOneIsUnreadable(t *testing.T) {
	l := newFakeLogs(t)
	l.rotate("n1", 1)
	l.rotate("n1", 2)
	delete(l.text, l.Files[1].Handle)
	if _, err := l.open().Save(t.Context(), l.AuditRound); err == nil || l.stored(l.Files[0].Handle, 0) == "" {
		t.Errorf("got %v, and the pieces %v", err, l.open().files)
	}
}

func TestSavingAuditLogsSucceedsIfTheBucketRefusesDeletions(t *testing.T) {
	withS3(t, "http://s3.example.org", func(t *testing.T, s *fakeS3, at Location) {
		l, end := newFakeLogs(t), time.Now().Add(time.Hour)
		s.intercept = func(w http.ResponseWriter, r *http.Request) http.ResponseWriter {
			if r.Method == http.MethodDelete && time.Now().Before(end) {
				w.WriteHeader(http.StatusForbidden)
				return nil
			}
			return w
		}
		l.at = at
		l.rotate("n1", 1)
		for _, want := range []int{1, 2, 1} {
			l.grow(100)
			if l.save(); len(s.objects) != want {
				t.Errorf("got %d pieces, want %d", len(s.objects), want)
			}
			<-time.After(40 * time.Minute)
		}
	})
}

func TestOnlyPiecesOfLostLogsThatTheNodeLacksAreReturned(t *testing.T) {
	l := newFakeLogs(t)
	l.rotate("n3", 1)
	l.rotate("n3", 2)
	l.grow(150_000)
	l.save()
	copies := func(node string, size int64) []sysapi.AuditFile {
		return []sysapi.AuditFile{{Node: node, Removed: "n3", Handle: l.Files[0].Handle, Size: 100}, {Node: node, Removed: "n3", Handle: l.Files[1].Handle, Size: size}}
	}
	own := func(first uint64) []sysapi.AuditFile {
		return []sysapi.AuditFile{{Node: "n3", Handle: "new", First: first, Start: time.Now().Add(time.Hour), Size: 1}}
	}
	const whole = "100 false,100000 false,150100 true,"
	for name, c := range map[string]struct {
		list sysapi.AuditFileList
		want string
	}{
		"removed":          {sysapi.AuditFileList{Node: "n1"}, whole},
		"name used again":  {sysapi.AuditFileList{Node: "n1", Files: own(1)}, whole},
		"begun here":       {sysapi.AuditFileList{Node: "n1", Files: copies("n1", 100_000)}, "150100 true,"},
		"begun elsewhere":  {sysapi.AuditFileList{Node: "n1", Files: copies("n2", 100_000)}, whole},
		"drained":          {list: sysapi.AuditFileList{Node: "n1", Files: copies("n2", 150_100)}},
		"trimmed":          {list: sysapi.AuditFileList{Node: "n1", Files: own(9)}},
		"trimmed, removed": {sysapi.AuditFileList{Node: "n1", Chains: []sysapi.AuditChain{{Node: "n3", KeptSince: l.Files[1].Start}}}, "100000 false,150100 true,"},
		"member":           {list: sysapi.AuditFileList{Node: "n1", Members: []string{"n3"}}},
		"node down":        {list: sysapi.AuditFileList{Node: "n1", Gaps: []string{"n2"}}},
		"retired key":      {list: sysapi.AuditFileList{Node: "n1", Lowest: 2}},
	} {
		got := ""
		_, err := l.open().Return(t.Context(), AuditRound{AuditFileList: c.list, Return: func(_ context.Context, name string, _ []byte, last bool) error {
			p, _ := backup.ParsePiece(name)
			got += fmt.Sprint(p.To, last, ",")
			return nil
		}})
		if err != nil || got != c.want {
			t.Errorf("%s: got %q, %v, want %q", name, got, err, c.want)
		}
	}
}

// SeaweedFS lists uploads without their time, and MinIO only by their exact key.
func TestIncompleteUploadsAreFoundAndCountAsAbandonedAfterADay(t *testing.T) {
	for _, exact := range []bool{false, true} {
		withS3(t, "http://s3.example.org", func(t *testing.T, s *fakeS3, at Location) {
			s.begun = time.Time{}
			s.intercept = func(w http.ResponseWriter, r *http.Request) http.ResponseWriter {
				if exact && r.URL.Query().Get("prefix") == "cloakroom-" {
					fmt.Fprint(w, "<ListMultipartUploadsResult/>")
					return nil
				}
				return w
			}
			b := at.store.(*bucket)
			for _, age := range []time.Duration{time.Hour, 2 * day} {
				name := at.For(backup.Header{Created: time.Now().Add(-age).UnixMilli(), Shards: 1}).name
				s.drafts, s.objects = map[string][]byte{name: nil}, map[string][]byte{}
				marked, err := b.markIfUnlisted(t.Context(), name)
				must(t, err)
				all, _ := b.list(t.Context())
				if found, err := b.leftovers(t.Context(), all); marked != exact || len(found) != 1 || found[0].abandoned != (age > day) {
					t.Errorf("exact %v, age %v: marked %v, found %v, %v", exact, age, marked, found, err)
				}
			}
		})
	}
}

// Release 0.7.0 wrote the golden file. It has the name of a marker, and then its content.
func TestTheMarkerOfAnUploadKeepsItsFormat(t *testing.T) {
	withS3(t, "http://s3.example.org", func(t *testing.T, s *fakeS3, at Location) {
		_, err := at.store.(*bucket).markIfUnlisted(t.Context(), "cloakroom-20260301T090000.000Z-5e000000-00000001.tar")
		must(t, err)
		var got []byte
		for name, content := range s.objects {
			got = fmt.Appendf(got, "%s\n%s", name, content)
		}
		if want, err := os.ReadFile("testdata/uploading-1.golden"); err != nil || !slices.Equal(got, want) {
			t.Errorf("got %s, want %s, %v", got, want, err)
		}
	})
}

// Once the new n2 had trimmed its log, that of the earlier n2 counted as files that somebody had deleted.
func TestALostLogStaysAfterItsSuccessorIsTrimmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLogs(t)
		l.rotate("n1", 1)
		l.Files[0].Removed = "n2"
		l.rotate("n2", 9)
		l.save()
		lost := l.Files[0].Handle
		l.Files, l.Gaps = l.Files[1:], []string{"n1"}
		if only := l.save(); len(only) > 0 {
			t.Errorf("while the node with the copy is down, only the folder has %v", only)
		}
		l.Gaps = nil
		l.save()
		<-time.After(31 * day)
		if only := l.save(); len(only) != 1 || l.stored(lost, 0) != l.text[lost] {
			t.Fatalf("only the folder has %v, and its pieces are %v", only, l.open().files)
		}
		golden.Check(t, "testdata/former-marker-1.golden", []byte(strings.Join(l.open().others, "\n")))
		must(t, l.open().removeIf(t.Context(), keyOf("n2", lost), func(backup.Piece) bool { return true }))
		if l.save(); len(l.open().others) > 0 {
			t.Error("the marker outlasts its pieces")
		}
	})
}

// A cancelled drain leaves a copy of the start of a file. When audit.keep deleted the file, its end counted as lost.
func TestAnAuditFileTrimmedAfterACancelledDrainIsNotReportedLost(t *testing.T) {
	l := newFakeLogs(t)
	l.rotate("n2", 1)
	copied := l.Files[0]
	copied.Node, copied.Removed = "n1", "n2"
	l.grow(500)
	l.rotate("n2", 2)
	l.save()
	l.Files[0], l.Retired["n2"] = copied, []string{copied.Handle}
	if only := l.save(); len(only) > 0 || l.stored(copied.Handle, 0) != l.text[copied.Handle] {
		t.Errorf("only the folder has %v, and its pieces are %v", only, l.open().files)
	}
}

func TestAFileFromBeforeTheFirstKeptEntryStaysWithoutAWarning(t *testing.T) {
	l := newFakeLogs(t)
	l.rotate("n1", 1)
	l.rotate("n1", 2)
	l.save()
	l.Files = l.Files[1:]
	l.Chains = []sysapi.AuditChain{{Node: "n1", End: "open", KeptSince: l.Files[0].Start}}
	if only := l.save(); len(only) > 0 || len(l.open().Pieces(t.Context())) != 2 {
		t.Errorf("only the folder has %q, and its pieces are %v", only, l.open().files)
	}
}

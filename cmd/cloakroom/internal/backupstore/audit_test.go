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
	"time"

	"cloakroom/internal/backup"
	"cloakroom/internal/sysapi"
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
	l.Epoch, l.Take = 1, l.take
	return l
}

func (l *fakeLogs) take(_ context.Context, o sysapi.AuditPieceOrder) (p sysapi.EncryptedAuditPiece, _ error) {
	if l.calls++; l.calls == l.failAt {
		return p, errors.New("killed")
	}
	text := l.text[o.File.Handle]
	tag := func(end int64) string {
		return fmt.Sprintf("%016x", crc64.Checksum([]byte(text[max(end-128, 0):end]), crc64.MakeTable(crc64.ISO)))
	}
	p.To = min(o.From+100_000, o.File.Size)
	p.Differs, p.Tag, p.Data = o.Saved > 0 && tag(o.Saved) != o.Tag, tag(p.To), []byte(text[o.From:p.To])
	l.sent += len(p.Data)
	return p, nil
}

// rotate begins a new file of a node.
func (l *fakeLogs) rotate(node string, first uint64) {
	n := len(l.text)
	l.Files = append(l.Files, sysapi.AuditFile{Node: node, Handle: fmt.Sprintf("%032x", n), First: first, Start: time.Unix(int64(n), 0)})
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
			text += string(data[end-p.From:])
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
	for range 60 {
		switch random.IntN(8) {
		case 0:
			l.rotate("n1", 2)
		case 1:
			l.Epoch++
		case 2:
			l.Files = l.Files[min(1, len(l.Files)-1):]
		}
		l.grow(random.IntN(90_000))
		l.failAt = l.calls + 1 + random.IntN(3)
		l.open().Save(t.Context(), l.AuditRound)
		for _, f := range l.Files {
			text := l.stored(f.Handle, 0)
			if len(text) < saved[f.Handle] || !strings.HasPrefix(l.text[f.Handle], text) {
				t.Fatalf("the folder had %d bytes of a file, and now has %d, or other ones", saved[f.Handle], len(text))
			}
			saved[f.Handle] = len(text)
		}
	}
	l.failAt = 0
	l.save()
	var surplus int64
	for _, p := range l.open().Pieces(t.Context()) {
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

func TestPiecesOfLostLogsStay(t *testing.T) {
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
	if only := l.save(); !slices.Equal(only, []string{"n2"}) || l.stored(own, 1) != l.text[own] || l.stored(own, 0) != before {
		t.Errorf("only the folder has %v, and its pieces are %v", only, l.open().files)
	}
	if !l.open().MakeRoom(t.Context(), l.AuditFileList) || l.stored(dead, 0) != l.text[dead] || l.stored(own, 0) != before {
		t.Errorf("after making room, the pieces are %v", l.open().files)
	}
}

func TestAMissingPieceIsSavedAgain(t *testing.T) {
	l := newFakeLogs(t)
	l.rotate("n1", 1)
	l.grow(400_000)
	l.save()
	must(t, os.Remove(l.open().String()+l.open().Pieces(t.Context())[1].Name()))
	if l.save(); l.sent != 100_000 || l.stored(l.Files[0].Handle, 0) != l.text[l.Files[0].Handle] {
		t.Errorf("the round stored %d bytes", l.sent)
	}
}

// SeaweedFS lists uploads without their time, and MinIO only by their exact key.
func TestUploadsAreFoundAndJudgedOnEveryServer(t *testing.T) {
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

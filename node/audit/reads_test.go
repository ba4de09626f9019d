package audit_test

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom"
	"cloakroom/node/audit"
)

type testCipher struct{ cipher.Block }

func (testCipher) Destroy() {}

func (c testCipher) EncryptAll(dst, src []byte) {
	for i := 0; i < len(src); i += aes.BlockSize {
		c.Encrypt(dst[i:], src[i:])
	}
}

func monthly(year int, month time.Month) (audit.Cipher, error) {
	block, err := aes.NewCipher(fmt.Appendf(nil, "%16d%16d", year, month))
	return testCipher{block}, err
}

func ids(numbers ...int) []cloakroom.Pseudonym {
	list := make([]cloakroom.Pseudonym, len(numbers))
	for i, n := range numbers {
		binary.BigEndian.PutUint32(list[i][:], uint32(n))
	}
	return list
}

func sampleRead() *audit.Entry {
	return &audit.Entry{Principal: "web", Address: "192.0.2.1", Action: "resolve", Fields: []string{"name"}, Asked: 1, Found: 1, Outcome: "ok"}
}

func newReads(t testing.TB, cfg audit.Config) (*audit.Reads, *audit.Log) {
	t.Helper()
	log, err := audit.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { log.Close() })
	reads, err := audit.NewReads(log, monthly)
	if err != nil {
		t.Fatal(err)
	}
	return reads, log
}

func read(t *testing.T, reads *audit.Reads, want error, people ...int) {
	t.Helper()
	if err := reads.Record(sampleRead(), ids(people...)); !errors.Is(err, want) {
		t.Fatalf("Record = %v, want %v", err, want)
	}
}

// wantNamed checks how many lines name a person, and the gap that the search reports.
func wantNamed(t *testing.T, lines []byte, person, want int, gap string) {
	t.Helper()
	got := 0
	s := audit.Search{Query: audit.Query{People: ids(person)}, Keys: monthly, Found: func(*audit.Line) { got++ }}
	s.Memory(t.Context(), lines)
	if got != want {
		t.Errorf("%d lines name person %d, want %d", got, person, want)
	}
	wantGap(t, s.Gaps, gap)
}

func wantGap(t *testing.T, gaps []string, want string) {
	t.Helper()
	if (want == "") != (len(gaps) == 0) || !strings.Contains(fmt.Sprint(gaps), want) {
		t.Errorf("gaps: got %q, want %q", gaps, want)
	}
}

func TestAPersonIsLoggedOnceAnHourForEachKindOfRead(t *testing.T) {
	for counting, lines := range map[bool]int{false: 4, true: 3} {
		now := time.Date(2026, 1, 31, 23, 30, 0, 0, time.UTC)
		reads, log := newReads(t, audit.Config{CountRepeats: counting, Now: func() time.Time { return now }})
		for _, page := range [][]int{{1}, {1, 2}, {2}, {1, 2}} {
			read(t, reads, nil, page...)
		}
		reads.Flush()
		if got := log.Recent(nil); bytes.Count(got, []byte("\n")) != lines || bytes.Contains(got, []byte(`"times":2`)) != counting {
			t.Errorf("counting %v: got\n%s", counting, got)
		}
		e := sampleRead()
		for i, change := range []func(){
			func() {},
			func() { e.Principal = "other" },
			func() { e.Address = "192.0.2.2" },
			func() { e.Purpose = "support" },
			func() { e.Form = "masked" },
			func() { e.Fields = []string{"na", "me"} },
			func() { now = now.Add(time.Hour) },  // another month
			func() { now = now.Add(-time.Hour) }, // the clock goes back
		} {
			change()
			if err := reads.Record(e, ids(1)); err != nil {
				t.Fatal(err)
			}
			wantNamed(t, log.Recent(nil), 1, i+1, "")
		}
	}
}

// pages records people, numbered from 0, for each of some addresses. It returns how many the log named.
func pages(t *testing.T, reads *audit.Reads, f *faultyFile, addresses, people int) int {
	before, e, page := len(f.bytes), sampleRead(), make([]int, min(people, 500))
	for first := 0; first < people; first += len(page) {
		for i := range page {
			page[i] = first + i
		}
		for address := range addresses {
			if e.Address = fmt.Sprint("address ", address); reads.Record(e, ids(page...)) != nil {
				t.Fatal("a read was refused")
			}
		}
	}
	named := 0
	for line := range bytes.Lines(f.bytes[before:]) {
		_, list, _ := bytes.Cut(line, []byte(`"people":[`))
		named += (bytes.IndexByte(list, ']') + 1) / 25
	}
	return named
}

func TestEachPersonIsLoggedOncePerCallerEvenWithManyCallers(t *testing.T) {
	for _, test := range []struct{ addresses, people, bytes int }{{16, 5000, 256 << 10}, {5000, 2, 0}} {
		f := &faultyFile{free: -1}
		reads, _ := newReads(t, audit.Config{File: f, Deadline: time.Hour, MaxNamedBytes: test.bytes, Now: func() time.Time { return time.Unix(1_800_000_000, 0) }})
		for _, want := range []int{test.addresses * test.people, 0} {
			if got := pages(t, reads, f, test.addresses, test.people); got != want {
				t.Errorf("%+v: the log named %d people, want %d", test, got, want)
			}
		}
	}
}

func TestEveryPersonReadIsLoggedEvenIfTheSetOfNamedPeopleIsFull(t *testing.T) {
	f := &faultyFile{free: -1}
	reads, _ := newReads(t, audit.Config{File: f, Deadline: time.Hour, MaxNamedBytes: 1})
	if got := pages(t, reads, f, 3, 10_000); got != 30_000 {
		t.Errorf("the log named %d people, want 30000", got)
	}
}

func TestAReadDeniedByAFullDiskIsLoggedWithItsPeopleOnRetry(t *testing.T) {
	f := &faultyFile{free: -1}
	reads, _ := newReads(t, audit.Config{File: f, CountRepeats: true, Deadline: time.Hour, Now: func() time.Time { return time.Unix(1_800_000_000, 0) }})
	read(t, reads, nil, 1)
	read(t, reads, nil, 1)
	f.set(func(f *faultyFile) { f.free = 30 })
	for _, person := range []int{2, 2, 1} {
		read(t, reads, cloakroom.ErrAuditUnavailable, person)
	}
	reads.Flush()
	f.set(func(f *faultyFile) { f.free = -1 })
	read(t, reads, nil, 2)
	reads.Close()
	wantNamed(t, f.bytes, 2, 1, "")
	if !bytes.Contains(f.bytes, []byte(`"times":1`)) {
		t.Error("the count from before the failure is lost")
	}
}

func TestARepeatedReadIsDeniedIfASlowDiskHasNotLoggedTheFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &faultyFile{free: -1, hang: make(chan struct{})}
		reads, _ := newReads(t, audit.Config{File: f, CountRepeats: true})
		defer close(f.hang)
		first := make(chan error, 1)
		go func() { first <- reads.Record(sampleRead(), ids(1)) }()
		synctest.Wait()
		read(t, reads, cloakroom.ErrAuditUnavailable, 1)
		if <-first == nil {
			t.Error("the first read was answered")
		}
	})
}

func TestARepeatedReadLogsItsPeopleAgainAfterAFailedSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &faultyFile{free: -1, syncErr: syscall.EIO}
		reads, _ := newReads(t, audit.Config{File: f, CountRepeats: true})
		read(t, reads, nil, 1)
		advance(time.Second)
		f.set(func(f *faultyFile) { f.syncErr = nil })
		advance(time.Second)
		read(t, reads, nil, 1)
		wantNamed(t, f.bytes, 1, 2, "")
	})
}

func TestReadsThatCouldNotBeLoggedAreReportedAsAGap(t *testing.T) {
	f := &faultyFile{}
	reads, log := newReads(t, audit.Config{File: f, OnFailure: audit.Count, CountRepeats: true, Deadline: time.Hour})
	read(t, reads, nil, 1)
	reads.Flush()
	read(t, reads, nil, 1)
	wantGap(t, reads.Gaps(audit.Span{}), "2 reads")
	f.set(func(f *faultyFile) { f.free = -1 })
	read(t, reads, nil, 1)
	reads.Flush()
	wantGap(t, reads.Gaps(audit.Span{}), "")
	wantNamed(t, f.bytes, 1, 1, "2 reads")

	restarted, _ := newReads(t, audit.Config{OnFailure: audit.Count, After: log.Written()})
	wantGap(t, restarted.Gaps(audit.Span{}), "cannot tell")
}

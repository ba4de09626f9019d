package wal

import (
	"errors"
	"strings"
	"testing"

	"cloakroom/cluster/disk"
	"cloakroom/internal/checksum"

	"github.com/hashicorp/raft"
)

// readBack returns the entries up to 200 that GetLog finds.
func readBack(t testing.TB, s *Store) (logs []*raft.Log) {
	t.Helper()
	for index := range uint64(200) {
		entry := new(raft.Log)
		if err := s.GetLog(index, entry); err != raft.ErrLogNotFound {
			must(t, err)
			logs = append(logs, entry)
		}
	}
	return logs
}

func TestEntriesAreReadBack(t *testing.T) {
	fsys := newFS(t)
	conf := config(fsys)
	conf.Sign, conf.Signed = signAs(1), false
	s, err := Create(conf)
	must(t, err)
	defer func() { s.Close() }()
	store := func(first, last, term uint64) (err error) {
		for index := first; index <= last && err == nil; index += 2 {
			err = s.StoreLogs(entries(index, index+1, term))
		}
		return err
	}
	reopen := func() (err error) {
		must(t, s.Close())
		s, err = Open(conf)
		return err
	}
	for _, step := range []struct {
		do   func() error
		want string
	}{
		{func() error { return store(1, 80, 1) }, "1-80, terms [1]"},
		{func() error { return s.DeleteRange(51, 80) }, "1-50, terms [1]"},
		{func() error { return store(51, 90, 2) }, "1-90, terms [1 2]"},
		{reopen, "1-90, terms [1 2]"},
		{func() error { return store(91, 100, 3) }, "1-100, terms [1 2 3]"},
		{func() error { return errors.Join(snap(t, s, 60, 2), s.DeleteRange(1, 55)) }, "56-100, terms [2 3]"},
		{func() error { return s.Sign() }, "56-100, terms [2 3]"},
		{func() error { return errors.Join(snap(t, s, 150, 4), s.DeleteRange(56, 100)) }, "none"},
		{func() error { return store(151, 160, 4) }, "151-160, terms [4]"},
	} {
		must(t, step.do())
		if got := span(readBack(t, s)); got != step.want {
			t.Fatalf("got %s, want %s", got, step.want)
		}
	}
}

func TestAChangedEntryIsNotReadBack(t *testing.T) {
	fsys := newFS(t)
	conf := config(fsys)
	conf.Sign, conf.Signed = signAs(1), true
	s, err := Create(conf)
	must(t, err)
	defer s.Close()
	must(t, s.StoreLogs(entries(1, 3, 1)))
	at, _ := s.log.locate(2, 0)
	name, sound := at.segment.name, at.segment.appendRecord(nil, entry(2, 1), 1)
	refused := func(what string, record []byte) {
		fsys.Poke(name, int64(at.from), record)
		if err := s.GetLog(2, new(raft.Log)); !errors.Is(err, ErrDamaged) {
			t.Errorf("%s: got %v, want damage", what, err)
		}
	}
	for i := range sound {
		flipped := append([]byte(nil), sound...)
		flipped[i] ^= 1
		refused("a flipped bit", flipped)
	}
	refused("another entry of the file", at.segment.appendRecord(nil, entry(1, 1), 1))
	unsigned := segment{sum: at.segment.sum}
	refused("a checksum without the key", unsigned.appendRecord(nil, entry(2, 1), 1))
	must(t, s.StoreLogs(entries(4, 4, 1)))
}

// beforeOpen calls do once, before the next segment is opened for reading.
type beforeOpen struct {
	disk.FS
	do func()
}

func (b *beforeOpen) Open(name string) (disk.File, error) {
	if do := b.do; do != nil && strings.HasSuffix(name, segmentSuffix) {
		b.do = nil
		do()
	}
	return b.FS.Open(name)
}

func TestAFileThatIsDeletedDuringAReadIsNoDamage(t *testing.T) {
	fsys := &beforeOpen{FS: newFS(t)}
	s := made(t, fsys)
	defer s.Close()
	must(t, s.StoreLogs(entries(1, 3, 1)))
	_, err := s.Cut()
	must(t, errors.Join(err, s.StoreLogs(entries(4, 4, 1))))
	fsys.do = func() { must(t, s.DeleteRange(1, 3)) }
	if err := s.GetLog(2, new(raft.Log)); err != raft.ErrLogNotFound {
		t.Errorf("got %v, want not found", err)
	}
}

func TestAnEntryThatChangesAfterOpenIsNotReadBack(t *testing.T) {
	fsys := newFS(t)
	s := made(t, fsys)
	must(t, errors.Join(s.StoreLogs(entries(1, 3, 1)), s.Close()))
	s = opened(t, fsys)
	defer s.Close()
	must(t, s.StoreLogs(entries(4, 5, 1))) // Open has not seen these
	for _, index := range []uint64{4, 2} {
		at, _ := s.log.locate(index, 0)
		for offset := at.from; offset < at.to; offset++ {
			sound := fsys.Peek(at.segment.name)[offset]
			fsys.Poke(at.segment.name, int64(offset), []byte{sound ^ 1})
			if got, err := s.GetLogs(1, 1<<20); err != nil || len(got) != int(index)-1 {
				t.Fatalf("byte %d: got %d entries, %v, want those before entry %d", offset, len(got), err, index)
			}
			if _, err := s.GetLogs(index, 1<<20); !errors.Is(err, ErrDamaged) {
				t.Fatalf("byte %d: got %v, want damage", offset, err)
			}
			fsys.Poke(at.segment.name, int64(offset), []byte{sound})
		}
	}
}

func TestEntriesAreReadTogetherUpToASizeAndNotBeyondTheirTruncation(t *testing.T) {
	s := made(t, newFS(t))
	defer s.Close()
	must(t, errors.Join(s.StoreLogs(entries(1, 8, 1)), s.DeleteRange(6, 8), s.StoreLogs(entries(6, 7, 2))))
	two := recordSize(entry(2, 1)) + recordSize(entry(3, 1))
	for _, c := range []struct {
		index uint64
		size  int
		want  string
	}{{2, 0, "2-2, terms [1]"}, {2, two, "2-3, terms [1]"}, {2, 1 << 20, "2-5, terms [1]"}, {6, 1 << 20, "6-7, terms [2]"}} {
		got, err := s.GetLogs(c.index, c.size)
		must(t, err)
		var logs []*raft.Log
		for i := range got {
			logs = append(logs, &got[i])
		}
		if span(logs) != c.want {
			t.Errorf("%d bytes from %d: got %s, want %s", c.size, c.index, span(logs), c.want)
		}
	}
}

func TestAStartHashesEachEntryOnce(t *testing.T) {
	fsys := newFS(t)
	s := made(t, fsys)
	must(t, errors.Join(s.StoreLogs(entries(1, 10, 1)), s.Close()))
	s = opened(t, fsys)
	defer s.Close()
	before := checksum.Total()
	got, err := s.GetLogs(1, 1<<20)
	if hashed := checksum.Total() - before; err != nil || len(got) != 10 || hashed > 0 {
		t.Errorf("got %d entries, %v, after hashing %d bytes again", len(got), err, hashed)
	}
}

package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"testing"

	"cloakroom/cluster/disk"
	"cloakroom/cluster/disk/disktest"
)

func TestEntriesVoteAndSnapshotSurviveAReopen(t *testing.T) {
	fsys := newFS(t)
	s := made(t, fsys)
	must(t, s.SetUint64([]byte(keyTerm), 3))
	must(t, s.SetUint64([]byte(keyVoteTerm), 3))
	must(t, s.Set([]byte(keyCandidate), []byte("addr-2")))
	must(t, s.StoreLogs(entries(1, 40, 1)))
	must(t, snap(t, s, 30, 1))
	must(t, s.DeleteRange(1, 20))
	must(t, s.StoreLogs(entries(41, 90, 3)))
	must(t, s.Close())
	s = opened(t, fsys)
	if last := end(s); last != 90 {
		t.Errorf("it ends at %d", last)
	}
	got := holding(t, s)
	for _, want := range []string{"term 3, vote 3 addr-2\n", "snapshot 30 1 1", "state at 30", "\n90 3 "} {
		if !strings.Contains(got, want) {
			t.Errorf("got\n%s\nwithout %q", got, want)
		}
	}
	must(t, s.StoreLogs(entries(91, 92, 3)))
	must(t, s.Close())
}

func TestEntriesAppendedAfterATruncationSurviveAReopen(t *testing.T) {
	fsys := newFS(t)
	s := made(t, fsys)
	must(t, s.StoreLogs(entries(1, 60, 1)))
	must(t, s.DeleteRange(35, 60))
	must(t, s.StoreLogs(entries(35, 70, 2)))
	must(t, s.DeleteRange(10, 70))
	must(t, s.StoreLogs(entries(10, 50, 4)))
	must(t, s.Close())
	s = opened(t, fsys)
	if got, want := span(replay(t, s)), "1-50, terms [1 4]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	must(t, s.Close())
}

func TestAnEmptiedLogContinuesAfterTheSnapshotIndex(t *testing.T) {
	fsys := newFS(t)
	s := made(t, fsys)
	must(t, s.StoreLogs(entries(1, 60, 1)))
	must(t, snap(t, s, 200, 2))
	must(t, s.DeleteRange(1, 60))
	must(t, s.Close())
	s = opened(t, fsys)
	if got := span(replay(t, s)); got != "none" {
		t.Errorf("got %s", got)
	}
	if last := end(s); last != 200 {
		t.Errorf("it ends at %d", last)
	}
	must(t, s.StoreLogs(entries(201, 230, 2)))
	must(t, s.Close())
	s = opened(t, fsys)
	if got, want := span(replay(t, s)), "201-230, terms [2]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	must(t, s.Close())
}

// Simulates a crash after a snapshot was installed, and before the log was emptied.
func TestALogThatDoesNotLeadToTheSnapshotIsDropped(t *testing.T) {
	for name, last := range map[string]uint64{"shorter": 20, "of another term": 60} {
		fsys := newFS(t)
		s := made(t, fsys)
		must(t, s.StoreLogs(entries(1, last, 1)))
		must(t, snap(t, s, 50, 2))
		must(t, s.Close())
		s = opened(t, fsys)
		if got := span(replay(t, s)); got != "none" {
			t.Errorf("%s: got %s", name, got)
		}
		must(t, s.StoreLogs(entries(51, 55, 2)))
		must(t, s.Close())
		s = opened(t, fsys)
		if got, want := span(replay(t, s)), "51-55, terms [2]"; got != want {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
		must(t, s.Close())
	}
}

func TestTheFolderBelongsToOneReplica(t *testing.T) {
	fsys := newFS(t)
	if _, err := Open(config(fsys)); !errors.Is(err, ErrNone) {
		t.Errorf("nothing there: got %v", err)
	}
	s := made(t, fsys)
	must(t, s.StoreLogs(entries(1, 3, 1)))
	must(t, s.Close())
	if _, err := Create(config(fsys)); !errors.Is(err, fs.ErrExist) {
		t.Errorf("made twice: got %v", err)
	}
	other := config(fsys)
	other.Identity.ID = "replica-2"
	if _, err := Open(other); !errors.Is(err, ErrDamaged) {
		t.Errorf("another's: got %v", err)
	}
	any := config(fsys)
	any.Identity, any.Boot = Identity{}, 7
	s, err := Open(any)
	must(t, err)
	if s.self != self {
		t.Errorf("got %+v", s.self)
	}
	must(t, s.Close())
	if id, boot, err := Inspect(fsys, testDir); err != nil || id != self || boot != 7 {
		t.Errorf("look: got %+v, %d, %v", id, boot, err)
	}
	if _, err := Open(config(fsys)); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), "node's folder is an old copy") {
		t.Errorf("an older boot: got %v", err)
	}
	later := config(fsys)
	later.Boot, later.Seen = 9, 8
	if _, err := Open(later); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), "the folder is an old copy") {
		t.Errorf("an older folder: got %v", err)
	}
	later.Seen = 7
	s, err = Open(later)
	must(t, err)
	must(t, s.Close())
}

func TestSetAsideMovesTheFolderAwayAndKeepsOnlyTheLatestFew(t *testing.T) {
	fsys := newFS(t)
	for boot := uint64(1); boot <= 4; boot++ {
		s := made(t, fsys)
		must(t, s.Close())
		must(t, SetAside(fsys, testDir, boot))
		must(t, SetAside(fsys, testDir, boot))
	}
	for boot, other := range []string{"/data/r-1", "/data/r-2", "/data/r-0"} { // each replica's has a name of its own
		must(t, fsys.MkdirAll(other))
		must(t, SetAside(fsys, other, uint64(boot+5)))
		if _, err := fsys.Stat(fmt.Sprintf("%s.aside-%020d", other, boot+5)); err != nil {
			t.Errorf("the latest is gone: %v", err)
		}
	}
	entries, err := fsys.ReadDir("/data")
	must(t, err)
	if len(entries) != asideKept {
		t.Errorf("%d folders are kept", len(entries))
	}
	if _, err := Open(config(fsys)); !errors.Is(err, ErrNone) {
		t.Errorf("got %v", err)
	}
}

func TestConfigNamesEveryFault(t *testing.T) {
	_, err := Open(Config{SegmentSize: 1})
	for _, want := range []string{"FS", "Dir", "Boot", "SegmentSize"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s in it", err, want)
		}
	}
}

func TestFullReportsLessThan256MiBOfFreeDisk(t *testing.T) {
	fsys := newFS(t)
	s := made(t, fsys)
	defer s.Close()
	fsys.SetFree(256 << 20)
	if s.Full() {
		t.Error("full at the floor")
	}
	fsys.SetFree(256<<20 - 1)
	if !s.Full() {
		t.Error("not full under the floor")
	}
}

// failing makes operations of one kind fail.
func failing(fsys *disktest.FS, kind disktest.Kind, err error) {
	fsys.Before(func(op disktest.Op) error {
		if op.Kind == kind {
			return err
		}
		return nil
	})
}

// writes returns the kinds of writes that a replica makes to a store that has entries 1 to 10.
func writes() map[string]func(*Store) error {
	return map[string]func(*Store) error{
		"append": func(s *Store) error { return s.StoreLogs(entries(11, 12, 1)) },
		"roll":   func(s *Store) error { return s.StoreLogs(entries(11, 60, 1)) },
		"cut":    func(s *Store) error { return s.DeleteRange(5, 10) },
		"term":   func(s *Store) error { return s.SetUint64([]byte(keyTerm), 9) },
		"vote":   func(s *Store) error { return s.Set([]byte(keyCandidate), []byte("x")) },
	}
}

// Some file systems report a full disk only at fsync. Acknowledged data still survives. If the file had no name yet, it is dropped
// and the call has no effect.
func TestAcknowledgedEntriesSurviveENOSPCFromFsync(t *testing.T) {
	for name, act := range writes() {
		for _, fault := range []error{syscall.ENOSPC, syscall.EDQUOT} {
			fsys := newFS(t)
			s := made(t, fsys)
			must(t, s.StoreLogs(entries(1, 10, 1)))
			must(t, s.mark.flush())
			failing(fsys, disktest.Sync, fault)
			if err := act(s); err == nil || errors.Is(err, ErrDamaged) || errors.Is(err, syscall.ENOSPC) != (name == "roll") {
				t.Errorf("%s, %v: got %v", name, fault, err)
			}
			fsys.Before(nil)
			if err := s.StoreLogs(entries(11, 11, 1)); (err == nil) != (name == "roll") {
				t.Errorf("%s, %v: stored before it was opened again", name, fault)
			}
			if err := s.Retired(); err != nil {
				t.Errorf("%s, %v: retired: %v", name, fault, err)
			}
			s.Close()
			if s, err := Open(config(fsys)); err != nil {
				t.Errorf("%s, %v: opened again: %v", name, fault, err)
			} else {
				must(t, s.Close())
			}
			// The same holds after a power cut that loses all unsynced writes.
			s, err := Open(config(fsys.Crash(len(fsys.Ops()), disktest.Nothing())))
			if err != nil {
				t.Errorf("%s, %v: opened after a power cut: %v", name, fault, err)
				continue
			}
			if got := span(replay(t, s)); !strings.HasPrefix(got, "1-") || got < "1-10" && name != "cut" {
				t.Errorf("%s, %v: after a power cut: %s", name, fault, got)
			}
			must(t, s.Close())
		}
	}
}

// After a failed write or fsync the disk's content is unknown, so the store refuses further writes. Once reopened, it has all
// acknowledged data and works again.
func TestAfterAnIOErrorTheStoreRefusesWritesButReopensIntact(t *testing.T) {
	for name, act := range writes() {
		for _, kind := range []disktest.Kind{disktest.Sync, disktest.Write} {
			fsys := newFS(t)
			s := made(t, fsys)
			must(t, s.StoreLogs(entries(1, 10, 1)))
			failing(fsys, kind, syscall.EIO)
			if err := act(s); err == nil || errors.Is(err, ErrDamaged) || errors.Is(err, syscall.ENOSPC) {
				t.Errorf("%s, %s fails: got %v", name, kind, err)
			}
			if _, err := Open(config(fsys)); err == nil || errors.Is(err, ErrDamaged) {
				t.Errorf("%s, %s fails: opened meanwhile: %v", name, kind, err)
			}
			fsys.Before(nil)
			if err := s.StoreLogs(entries(11, 11, 1)); err == nil {
				t.Errorf("%s, %s fails: stored afterwards", name, kind)
			}
			if err := s.SetUint64([]byte(keyTerm), 10); err == nil {
				t.Errorf("%s, %s fails: term set afterwards", name, kind)
			}
			s.Close()
			s = opened(t, fsys)
			if got := end(s); got < 10 && name != "cut" {
				t.Errorf("%s, %s fails: it ends at %d", name, kind, got)
			}
			must(t, s.SetUint64([]byte(keyTerm), 10))
			must(t, s.Close())
		}
	}
}

// Damage that is found at run time retires the replica's identity. That is recorded on disk, so the next start knows it without
// finding the damage again.
func TestARetiredIdentityStaysRetired(t *testing.T) {
	fsys := newFS(t)
	conf := config(fsys)
	conf.Sign = signAs(1)
	s, err := Create(conf)
	must(t, err)
	must(t, s.StoreLogs(entries(1, 10, 1)))
	fsys.Poke(s.log.live[0].name, segmentHeader+recordHeader, []byte{'?'})
	if err := s.Sign(); !errors.Is(err, ErrDamaged) {
		t.Fatalf("got %v", err)
	}
	if err := s.StoreLogs(entries(11, 11, 1)); !errors.Is(err, ErrDamaged) {
		t.Errorf("stored afterwards: %v", err)
	}
	s.Close()
	if _, err := Open(config(fsys.Clone())); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), "retired") {
		t.Errorf("got %v", err)
	}
	if _, _, err := Inspect(fsys, testDir); !errors.Is(err, ErrDamaged) {
		t.Errorf("look: got %v", err)
	}
}

func TestAWriteToAFullDiskHasNoEffectAndSucceedsOnceThereIsRoom(t *testing.T) {
	for name, kind := range map[string]disktest.Kind{"no room for a segment": disktest.Truncate, "no room for an entry": disktest.Write} {
		for _, full := range []error{syscall.ENOSPC, syscall.EDQUOT} {
			aFullDiskDoesNothing(t, fmt.Sprintf("%s, %v", name, full), kind, full)
		}
	}
}

func aFullDiskDoesNothing(t *testing.T, name string, kind disktest.Kind, full error) {
	t.Helper()
	fsys := newFS(t)
	s := made(t, fsys)
	must(t, s.StoreLogs(entries(1, 10, 1)))
	fsys.Before(func(op disktest.Op) error {
		if op.Kind == kind {
			if kind == disktest.Write && len(op.Data) > 100 {
				return disktest.Short{N: 100, Err: full}
			}
			return full
		}
		return nil
	})
	if err := s.StoreLogs(entries(11, 60, 1)); !errors.Is(err, full) {
		t.Errorf("%s: got %v", name, err)
	}
	if err := snap(t, s, 10, 1); kind == disktest.Write && !errors.Is(err, full) {
		t.Errorf("%s: snapshot: got %v", name, err)
	}
	fsys.Before(nil)
	if err := s.Retired(); err != nil {
		t.Errorf("%s: retired: %v", name, err)
	}
	must(t, s.StoreLogs(entries(11, 20, 1)))
	must(t, s.StoreLogs(entries(21, 70, 1)))
	must(t, s.Close())
	s = opened(t, fsys)
	if got, want := span(replay(t, s)), "1-70, terms [1]"; got != want {
		t.Errorf("%s: got %s, want %s", name, got, want)
	}
	must(t, s.Close())
}

func TestAnOlderOrInvalidSnapshotIsRefused(t *testing.T) {
	fsys := newFS(t)
	s := made(t, fsys)
	must(t, snap(t, s, 50, 2))
	if err := snap(t, s, 40, 2); !errors.Is(err, errOlder) {
		t.Errorf("an older one: got %v", err)
	}
	w, err := s.Snapshots().Create(1, 60, 2, rigConfiguration(), 1, nil)
	must(t, err)
	if _, err := w.Write([]byte("something else")); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err == nil || s.Retired() != nil {
		t.Errorf("one that can't be opened: got %v, retired: %v", err, s.Retired())
	}
	must(t, s.Close())
	for _, name := range fsys.Files() {
		if strings.HasSuffix(name, disk.TempSuffix) {
			t.Errorf("left over: %s", name)
		}
	}
	s = opened(t, fsys)
	if got := s.snaps.newest(); got.Index != 50 {
		t.Errorf("newest: got %+v", got)
	}
	must(t, s.Close())
}

package wal

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"strings"
	"syscall"
	"testing"

	"cloakroom/cluster/disk"
	"cloakroom/cluster/disk/disktest"
)

// An older snapshot that could not be removed is ignored, so damage to it is harmless.
func TestOpenIgnoresDamageToAnOlderSnapshot(t *testing.T) {
	fsys := newFS(t)
	s := made(t, fsys)
	must(t, s.StoreLogs(entries(1, 40, 1)))
	must(t, snap(t, s, 10, 1))
	old := s.snaps.latest.name
	fsys.Before(func(op disktest.Op) error {
		if op.Kind == disktest.Remove && strings.HasSuffix(op.Path, snapshotSuffix) {
			return syscall.ENOSPC
		}
		return nil
	})
	must(t, snap(t, s, 20, 1))
	must(t, s.Close())
	fsys.Before(nil)
	fsys.Poke(old, 100, []byte("damage"))
	must(t, opened(t, fsys).Close())
}

// If a snapshot were synced only at its end, the fsyncs of the logs and of the audit file could wait for all of it.
func TestALargeSnapshotIsSyncedInPieces(t *testing.T) {
	fsys := newFS(t)
	s := made(t, fsys)
	defer s.Close()
	w, err := s.Snapshots().Create(1, 1, 1, rigConfiguration(), 1, nil)
	must(t, err)
	defer w.Cancel()
	piece := make([]byte, 64<<10)
	for range 2 * snapshotSyncBytes / len(piece) {
		_, err := w.Write(piece)
		must(t, err)
	}
	unsynced := 0
	for _, op := range fsys.Ops() {
		if unsynced += len(op.Data); op.Kind == disktest.Sync {
			unsynced = 0
		} else if unsynced > snapshotSyncBytes+len(piece) {
			t.Fatalf("%d bytes wait for an fsync", unsynced)
		}
	}
	fsys.Before(func(op disktest.Op) error {
		if op.Kind == disktest.Sync {
			return syscall.EIO
		}
		return nil
	})
	if _, err := w.Write(make([]byte, snapshotSyncBytes)); err == nil {
		t.Error("a failed fsync gave no error, and a later one would not report it")
	}
}

func TestASnapshotCorruptedOnWriteDoesNotReplaceThePreviousOne(t *testing.T) {
	fsys := newFS(t)
	s := made(t, fsys)
	defer s.Close()
	must(t, snap(t, s, 10, 1))
	s.cfg.CheckSnapshot = nil
	old, err := fsys.ReadFile(s.snaps.latest.name)
	must(t, err)
	for at := range int64(len(old)) {
		w, err := s.Snapshots().Create(1, 20, 1, rigConfiguration(), 1, nil)
		must(t, err)
		_, err = w.Write([]byte(state(10)))
		must(t, err)
		sink := w.(*snapshotWriter)
		sink.f = syncedFile{sink.f, func() {
			content, _ := fsys.ReadFile(sink.name + disk.TempSuffix)
			fsys.Poke(sink.name+disk.TempSuffix, at, []byte{content[at] ^ 1})
		}}
		if err := w.Close(); err == nil || s.snaps.newest().Index != 10 {
			t.Fatalf("byte %d: %v", at, err)
		}
	}
}

func TestOnlyAnOwnSnapshotIsSparedTheCheckOfItsSignature(t *testing.T) {
	s := made(t, newFS(t))
	defer s.Close()
	errForged, errUndecryptable := errors.New("forged"), errors.New("undecryptable")
	s.cfg.CheckSnapshot = func(io.Reader, Snapshot) error { return errForged }
	s.cfg.CheckOwnSnapshot = func(io.Reader, Snapshot) error { return errUndecryptable }
	for own, want := range map[bool]error{false: errForged, true: errUndecryptable} {
		w, err := s.Snapshots().Create(1, 20, 1, rigConfiguration(), 1, nil)
		must(t, err)
		if own {
			w.(*snapshotWriter).MarkOwn()
		}
		if got := w.Close(); !errors.Is(got, want) {
			t.Errorf("own: %v; got %v, want %v", own, got, want)
		}
	}
}

type syncedFile struct {
	disk.File
	onSync func()
}

func (f syncedFile) Sync() error { f.onSync(); return f.File.Sync() }

// A caller that loads the state while Open reads it must not get to its end unless the file is right.
func TestCheckSnapshotReachesTheEndOnlyOfAnIntactFile(t *testing.T) {
	signed(t, func(t *testing.T) {
		fsys := newFS(t)
		s := made(t, fsys)
		must(t, snap(t, s, 10, 1))
		name := s.snaps.latest.name
		must(t, s.Close())
		intact := fsys.Peek(name)
		reachesEnd := func(content []byte) (reached bool, err error) {
			image := fsys.Image()
			image.Poke(name, 0, content)
			cfg := config(image)
			cfg.CheckSnapshot = func(r io.Reader, _ Snapshot) error {
				_, err := io.ReadAll(r)
				reached = err == nil
				return nil
			}
			if s, err = Open(cfg); err == nil {
				err = s.Close()
			}
			return reached, err
		}
		if reached, err := reachesEnd(intact); !reached || err != nil {
			t.Fatalf("the intact file: reached its end: %v, %v", reached, err)
		}
		for at := range intact {
			flipped := bytes.Clone(intact)
			flipped[at] ^= 1
			if reached, err := reachesEnd(flipped); reached || !errors.Is(err, ErrDamaged) {
				t.Errorf("byte %d: reached the end: %v, %v", at, reached, err)
			}
		}
		forged := bytes.Replace(intact[:len(intact)-sha256.Size], []byte("state"), []byte("other"), 1)
		sum := sha256.Sum256(forged)
		if reached, err := reachesEnd(append(forged, sum[:]...)); reached || !errors.Is(err, ErrDamaged) {
			t.Errorf("a checksum that is not signed: reached the end: %v, %v", reached, err)
		}
	})
}

package wal

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"syscall"

	"cloakroom/cluster/disk"
)

// failed decides what an error of the disk means, and returns it. A write that found no
// room, or a disk that is read-only, has done nothing, and the next one may succeed: the
// error is syscall.ENOSPC then. After any other one nobody knows what is on the disk. All
// that was acknowledged is, and [Open] finds out about the rest and writes it again. So
// the store takes nothing more until it is opened anew.
func (s *Store) failed(what string, err error) error {
	var sync *unsynced
	if noRoom(err) && !errors.As(err, &sync) {
		return fmt.Errorf("%s: %w", what, &refusal{err})
	}
	reason := fmt.Errorf("%s: %s", what, err.Error()) // not wrapped: something may have been done
	s.paused.CompareAndSwap(nil, &reason)
	return *s.paused.Load()
}

// noRoom reports whether an error says that nothing can be written now: the disk is full,
// nothing is left for this user, or it is read-only.
func noRoom(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || errors.Is(err, syscall.EROFS)
}

// refusal is an error of a disk that has done nothing: syscall.ENOSPC, in its own words.
type refusal struct{ err error }

func (r *refusal) Error() string        { return r.err.Error() }
func (r *refusal) Unwrap() error        { return r.err }
func (r *refusal) Is(target error) bool { return target == syscall.ENOSPC }

// unsynced is an error of an fsync.
type unsynced struct{ err error }

func (u *unsynced) Error() string { return "not durable: " + u.err.Error() }
func (u *unsynced) Unwrap() error { return u.err }

// synced makes what was written to f durable. A file that means nothing before it is
// renamed needs no more than its own Sync: it is removed if that fails.
func synced(f disk.File) error {
	if err := f.Sync(); err != nil {
		return &unsynced{err}
	}
	return nil
}

// syncedDir makes the names in a folder durable.
func syncedDir(fsys disk.FS, dir string) error {
	if err := fsys.SyncDir(dir); err != nil {
		return &unsynced{err}
	}
	return nil
}

// unreadable makes damage of an error of the disk if a file in the folder can't be read
// although the disk works: it takes another file and gives it back. While it does not, the
// folder may well be sound, and is looked at again later.
func unreadable(fsys disk.FS, dir string, err error) error {
	if !errors.Is(err, syscall.EIO) || errors.Is(err, ErrDamaged) {
		return err
	}
	probe := filepath.Join(dir, "probe"+disk.TempSuffix) // which the next Open removes
	works := func() bool {
		return disk.Replace(fsys, probe, []byte("probe")) == nil && readable(fsys, probe) == nil && fsys.Remove(probe) == nil
	}
	if !works() {
		return err
	}
	entries, trouble := ownFiles(fsys, dir)
	for _, entry := range entries {
		if bad := readable(fsys, filepath.Join(dir, entry.Name())); errors.Is(bad, syscall.EIO) && works() {
			return fmt.Errorf("%w: %w", ErrDamaged, bad)
		}
	}
	return errors.Join(err, trouble)
}

// readable reads a file to its end.
func readable(fsys disk.FS, name string) error {
	f, err := fsys.Open(name)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, f)
	return errors.Join(err, f.Close())
}

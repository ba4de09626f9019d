package wal

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"syscall"

	"cloakroom/cluster/disk"
)

// failed classifies a disk error and returns the error for the caller.
//
// If the disk is full or read-only, the write has done nothing and the next one may succeed. The result
// then matches syscall.ENOSPC. After any other error, the state of unacknowledged data on disk is unknown.
// The store then refuses all writes until it is opened again, since [Open] checks and rewrites that data.
func (s *Store) failed(what string, err error) error {
	var sync *unsynced
	if noRoom(err) && !errors.As(err, &sync) {
		return fmt.Errorf("%s: %w", what, &refusal{err})
	}
	reason := fmt.Errorf("%s: %s", what, err.Error()) // not wrapped, so that it cannot match ENOSPC
	s.paused.CompareAndSwap(nil, &reason)
	return *s.paused.Load()
}

// noSpace reports whether err means that the disk is full, over quota or read-only.
func noRoom(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || errors.Is(err, syscall.EROFS)
}

// noSpaceError wraps the error of a write that has done nothing, so that it matches syscall.ENOSPC.
type refusal struct{ err error }

func (r *refusal) Error() string        { return r.err.Error() }
func (r *refusal) Unwrap() error        { return r.err }
func (r *refusal) Is(target error) bool { return target == syscall.ENOSPC }

// syncError wraps an error from fsync.
type unsynced struct{ err error }

func (u *unsynced) Error() string { return "not durable: " + u.err.Error() }
func (u *unsynced) Unwrap() error { return u.err }

// syncFile syncs f, and returns a failure as a syncError, which stops the store. A temporary file
// calls Sync directly instead, since it is simply removed after a failure.
func synced(f disk.File) error {
	if err := f.Sync(); err != nil {
		return &unsynced{err}
	}
	return nil
}

// syncDir syncs the names in a folder, and returns a failure as a syncError.
func syncedDir(fsys disk.FS, dir string) error {
	if err := fsys.SyncDir(dir); err != nil {
		return &unsynced{err}
	}
	return nil
}

// classifyReadError turns an EIO into [ErrDamaged] if one of the replica's files cannot be read although
// the disk works, meaning that a probe file can be written and read back. If the disk does not work, the
// folder may well be intact. err is then returned unchanged, so that the caller tries again later.
func unreadable(fsys disk.FS, dir string, err error) error {
	if !errors.Is(err, syscall.EIO) || errors.Is(err, ErrDamaged) {
		return err
	}
	probe := filepath.Join(dir, "probe"+disk.TempSuffix) // the next Open removes a leftover probe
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

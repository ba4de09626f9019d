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
	var sync *syncError
	if noSpace(err) && !errors.As(err, &sync) {
		return fmt.Errorf("%s: %w", what, &noSpaceError{err})
	}
	reason := fmt.Errorf("%s: %s", what, err.Error()) // not wrapped, so that it cannot match ENOSPC
	s.writeErr.CompareAndSwap(nil, &reason)
	return *s.writeErr.Load()
}

// noSpace reports whether err means that the disk is full, over quota or read-only.
func noSpace(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || errors.Is(err, syscall.EROFS)
}

// noSpaceError wraps the error of a write that has done nothing, so that it matches syscall.ENOSPC.
type noSpaceError struct{ err error }

func (r *noSpaceError) Error() string        { return r.err.Error() }
func (r *noSpaceError) Unwrap() error        { return r.err }
func (r *noSpaceError) Is(target error) bool { return target == syscall.ENOSPC }

// syncError wraps an error from fsync.
type syncError struct{ err error }

func (u *syncError) Error() string { return "not durable: " + u.err.Error() }
func (u *syncError) Unwrap() error { return u.err }

// syncFile syncs the content of f, and returns a failure as a syncError, which stops the store. A temporary file
// calls Sync directly instead, since it is simply removed after a failure.
func syncFile(f disk.File) error {
	sync := f.Sync
	if quick, ok := f.(interface{ SyncData() error }); ok {
		sync = quick.SyncData
	}
	if err := sync(); err != nil {
		return &syncError{err}
	}
	return nil
}

// syncDir syncs the names in a folder, and returns a failure as a syncError.
func syncDir(fsys disk.FS, dir string) error {
	if err := fsys.SyncDir(dir); err != nil {
		return &syncError{err}
	}
	return nil
}

// classifyReadError turns an EIO into [ErrDamaged] if one of the replica's files cannot be read although
// the disk works, meaning that a probe file can be written and read back. If the disk does not work, the
// folder may well be intact. err is then returned unchanged, so that the caller tries again later.
func classifyReadError(fsys disk.FS, dir string, err error) error {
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

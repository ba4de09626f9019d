package folder

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Check returns an error if the node could not start from this folder again, or cannot write to it. A running node would not
// notice, because its open files keep working after deletion. A full disk is no error. Check blocks on a frozen disk.
func (f *Folder) Check() error {
	for _, name := range []string{nodeFile, keyFile, certificateFile, keyringFile} {
		if _, err := f.fs.Stat(filepath.Join(f.dir, name)); err == nil {
			f.seen.Store(name, true)
		} else if _, seen := f.seen.Load(name); seen { // only a file that once existed must exist: there may be no keyring file
			return err
		}
	}
	lock, err := f.fs.Edit(filepath.Join(f.dir, lockFile))
	if err != nil {
		return err
	}
	defer lock.Close()
	// SameFile(now, now) is false on a simulated disk, where this check cannot work.
	if now, err := lock.Stat(); err == nil && os.SameFile(now, now) && !os.SameFile(now, f.locked) {
		return &fs.PathError{Op: "another folder has replaced", Path: f.dir, Err: fs.ErrNotExist}
	}
	if err = lock.Truncate(0); err == nil { // the file is empty, so this only updates its modification time
		err = lock.Sync()
	}
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return nil
	}
	return err
}

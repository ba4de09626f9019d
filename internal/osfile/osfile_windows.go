package osfile

import (
	"errors"
	"io/fs"
	"math"
	"os"

	"golang.org/x/sys/windows"
)

// NoFollow has no effect on Windows.
const NoFollow = 0

// InodeOf returns no owner, because Windows has access lists instead.
func InodeOf(fs.FileInfo) Inode { return Inode{UID: -1, GID: -1} }

// Lock takes an exclusive lock until the file is closed, or returns [ErrLocked].
// Windows bars others from the locked bytes, so it locks one far beyond the end.
func Lock(f *os.File) error {
	const flags = windows.LOCKFILE_EXCLUSIVE_LOCK | windows.LOCKFILE_FAIL_IMMEDIATELY
	err := windows.LockFileEx(windows.Handle(f.Fd()), flags, 0, 1, 0, &windows.Overlapped{OffsetHigh: math.MaxInt32})
	if err == windows.ERROR_LOCK_VIOLATION {
		return ErrLocked
	}
	return err
}

// Dup is not supported: Windows has no numbered descriptors.
func Dup(int, string) (*os.File, error) { return nil, errors.ErrUnsupported }

// SyncFolder is not supported: Windows flushes only what is open for writing.
func SyncFolder(*os.File) error { return errors.ErrUnsupported }

// Package osfile has the file operations that differ between Unix and Windows.
// It is safe for concurrent use.
package osfile

import "errors"

// Inode is what Unix knows of a file beyond [io/fs.FileInfo]. On Windows, UID and GID
// are -1, as [os.Geteuid] is, and the rest is 0.
type Inode struct {
	UID, GID              int
	Device, Number, Links uint64
}

// ErrLocked says that another process holds the lock.
var ErrLocked = errors.New("another process holds the lock")

//go:build unix

package osfile

import (
	"io/fs"
	"os"
	"syscall"
)

// NoFollow is the flag that keeps [os.OpenFile] from following a symbolic link.
const NoFollow = syscall.O_NOFOLLOW

// InodeOf returns the inode of a file that package os has described.
func InodeOf(info fs.FileInfo) Inode {
	s := info.Sys().(*syscall.Stat_t)
	return Inode{int(s.Uid), int(s.Gid), uint64(s.Dev), s.Ino, uint64(s.Nlink)}
}

// Lock takes an exclusive lock until the file is closed, or returns [ErrLocked].
func Lock(f *os.File) error {
	err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if err == syscall.EWOULDBLOCK {
		return ErrLocked
	}
	return err
}

// Dup returns a new file for a descriptor of this process.
func Dup(fd int, name string) (*os.File, error) {
	own, err := syscall.Dup(fd)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(own), name), nil
}

// SyncFolder puts the names in an open folder on disk.
func SyncFolder(folder *os.File) error { return folder.Sync() }

// Package disk is the file system interface for all data that outlives a process: logs, snapshots and
// a node's folder. It does not interpret their contents.
//
// [OS] returns the real [FS]. Package disktest has one in memory, which injects faults and simulates
// crashes. A write is durable after [File.Sync], and a change of names after SyncDir on the folder.
// [Replace] makes both calls in the right order to replace a file atomically.
//
// Files are created with mode 0600 and folders with 0700. An FS is safe for concurrent use, and a [File]
// for concurrent ReadAt and WriteAt.
package disk

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
)

// FS is a file system. Names are paths as in package os. Errors can be tested with errors.Is against
// fs.ErrExist, fs.ErrNotExist, and syscall.EIO, ENOSPC or EDQUOT.
//
// A file's content is durable after [File.Sync]. Its creation, removal or renaming is durable after
// SyncDir on its folder.
type FS interface {
	// Create creates a file for reading and writing. It fails if the name exists.
	Create(name string) (File, error)
	// Open opens a file for reading.
	Open(name string) (File, error)
	// Edit opens an existing file for reading and writing.
	Edit(name string) (File, error)
	ReadFile(name string) ([]byte, error)
	// Rename renames from, and replaces to if that exists. Both must be on the same file system.
	// A rename between two folders is durable once both are synced.
	Rename(from, to string) error
	Remove(name string) error
	// RemoveAll removes a folder and its contents. It is not an error if name does not exist.
	RemoveAll(name string) error
	// MkdirAll creates a folder and any missing parents.
	MkdirAll(name string) error
	// ReadDir returns the entries of a folder, sorted by name.
	ReadDir(name string) ([]fs.DirEntry, error)
	Stat(name string) (fs.FileInfo, error)
	SyncDir(name string) error
	// Lock takes an exclusive lock on a file, which it creates if necessary. The lock lasts until it is
	// closed or the process ends. Lock returns ErrLocked if another process holds it.
	Lock(name string) (io.Closer, error)
	// Free returns how many bytes may still be written below name.
	Free(name string) (uint64, error)
}

// File is an open file.
type File interface {
	io.Reader
	io.Writer
	io.ReaderAt
	io.WriterAt
	io.Closer
	// Allocate extends the file with zeros to at least size bytes. Where possible it reserves the space,
	// so that writing and overwriting those bytes succeeds on a full disk. On btrfs that works only
	// for a file that was empty.
	Allocate(size int64) error
	Truncate(size int64) error
	// Sync returns once all writes are durable. After an error, the state of those writes is unknown:
	// the kernel may have dropped them and still marked their pages clean.
	Sync() error
	Stat() (fs.FileInfo, error)
}

// ErrLocked is returned by FS.Lock if another process holds the lock.
var ErrLocked = errors.New("locked by another process")

// Replace atomically replaces the content of the named file by data: it writes a temporary file, syncs
// it and renames it. After an error or a crash the file has either its old or its new content. Replace
// returns once the change is durable. The folder must exist.
func Replace(fsys FS, name string, data []byte) error {
	return ReplaceBy(fsys, name, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
}

// TempSuffix ends the name of Replace's temporary file. One that a crash left behind can be ignored; the
// next Replace overwrites it.
const TempSuffix = ".tmp"

// ReplaceBy is like [Replace], but calls write to produce the content.
func ReplaceBy(fsys FS, name string, write func(io.Writer) error) error {
	temp := name + TempSuffix
	if err := fsys.Remove(temp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("replace %s: %w", name, err)
	}
	err := writeNew(fsys, temp, write)
	if err == nil {
		err = fsys.Rename(temp, name)
	}
	if err != nil {
		fsys.Remove(temp) // best effort; a leftover is harmless
		return fmt.Errorf("replace %s: %w", name, err)
	}
	if err := fsys.SyncDir(filepath.Dir(name)); err != nil {
		return fmt.Errorf("replace %s: %w", name, err)
	}
	return nil
}

// writeNew creates a file, fills it by calling write, and syncs it. It does not sync the folder.
func writeNew(fsys FS, name string, write func(io.Writer) error) error {
	f, err := fsys.Create(name)
	if err != nil {
		return err
	}
	err = write(f)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// Package wholefile writes files that are complete or absent, however the process ends.
//
// Start a file with [Create] or [Overwrite], write to it, and call [File.Commit]. [File.Discard]
// drops an uncommitted file and can be deferred. [Replace] does all steps at once.
//
// On Linux a file has no name until it is committed (O_TMPFILE), so even SIGKILL leaves
// nothing behind. Elsewhere, and on file systems such as NFS and FAT, it has a hidden name
// in the same folder until then.
//
// A [File] is not safe for concurrent use.
package wholefile

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"cloakroom/internal/osfile"
)

// File is a file that is being written. Its errors are [fs.PathError]s with the final path.
type File struct {
	file    *os.File
	path    string
	temp    string // the temporary name, or ""
	replace bool
	stream  bool
	keep    bool // temp stays if the commit fails
	dirty   int  // bytes since the last fsync
}

// syncBytes limits the data that other fsyncs on the same disk may have to wait for. A node denies
// requests while the fsync of its audit log takes seconds.
const syncBytes = 4 << 20

// Create starts a new file with mode 0600. The error matches [fs.ErrExist] if the path is
// taken. A pipe, a device or /dev/stdout is written directly.
func Create(path string) (*File, error) {
	if f, err := openStream(path); f != nil || err != nil {
		return f, err
	}
	if _, err := os.Lstat(path); err == nil {
		return nil, pathError(path, syscall.EEXIST)
	}
	return start(&File{path: path}, 0o600)
}

// CreateVia is [Create] for content that must outlive a crash. Until it is committed, the
// file has the name temp, which must be free too.
func CreateVia(path, temp string) (*File, error) {
	f, err := Create(path)
	if err != nil || f.stream {
		return f, err
	}
	f.Discard()
	file, err := os.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	return &File{file: file, path: path, temp: temp, keep: true}, nil
}

// Overwrite is [Create] for a file that may exist. It follows a symbolic link.
func Overwrite(path string, mode fs.FileMode) (*File, error) {
	if f, err := openStream(path); f != nil || err != nil {
		return f, err
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	return start(&File{path: path, replace: true}, mode)
}

// Replace atomically writes content to path, and replaces any file or link there. It follows no link,
// so it is safe in a folder that another user owns.
func Replace(path string, mode fs.FileMode, content []byte) error {
	f, err := start(&File{path: path, replace: true}, mode)
	if err != nil {
		return err
	}
	return f.CommitWith(content)
}

func start(f *File, mode fs.FileMode) (_ *File, err error) {
	f.file = openUnnamed(folderOf(f.path))
	if f.file == nil {
		f.temp = hiddenName(f.path)
		if f.file, err = os.OpenFile(f.temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600); err != nil {
			return nil, pathError(f.path, err)
		}
	}
	_ = f.file.Chmod(mode) // FAT has no modes
	return f, nil
}

// folderOf returns the folder of path. Unlike filepath.Dir it does not clean the path, because
// link/.. is not the current folder.
func folderOf(path string) string {
	folder, _ := filepath.Split(path)
	return folder + "./"
}

const hiddenPrefix = ".cloakroom-"

func hiddenName(path string) string { return folderOf(path) + hiddenPrefix + rand.Text() }

// IsTemporary reports whether name is one that a file has until it is committed. A crash leaves such a file behind.
func IsTemporary(name string) bool {
	random, ok := strings.CutPrefix(name, hiddenPrefix)
	return ok && len(random) >= 26 && strings.Trim(random, "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567") == ""
}

// IsStream reports whether writes go directly to a pipe, a device or a descriptor.
func (f *File) IsStream() bool { return f.stream }

// Fd returns the file's descriptor.
func (f *File) Fd() uintptr { return f.file.Fd() }

// Write appends to the file.
func (f *File) Write(p []byte) (int, error) {
	n, err := f.file.Write(p)
	f.dirty += n
	if err == nil && f.dirty >= syncBytes && !f.stream {
		f.dirty, err = 0, f.file.Sync()
	}
	return n, pathError(f.path, err)
}

// CommitWith writes the parts and commits the file.
func (f *File) CommitWith(parts ...[]byte) error {
	for _, part := range parts {
		if _, err := f.Write(part); err != nil {
			f.Discard()
			return err
		}
	}
	return f.Commit()
}

// Commit gives the file its name and closes it. Content and name are on disk when it returns.
// On Linux, the next reader gets the content from the disk, and not from the page cache.
func (f *File) Commit() error {
	defer f.Discard()
	if f.stream {
		return nil
	}
	err := f.file.Sync()
	dropCache(f.file)
	if err == nil && f.temp != "" {
		err = f.file.Close() // Windows cannot rename an open file
	}
	if err == nil {
		err = f.name()
	}
	if err != nil {
		if f.keep {
			f.temp = ""
		}
		return pathError(f.path, err)
	}
	folder, err := os.Open(folderOf(f.path))
	if err != nil {
		return nil // a folder without read permission cannot be synced
	}
	defer folder.Close()
	if err := osfile.SyncFolder(folder); !errors.Is(err, syscall.EINVAL) && !errors.Is(err, errors.ErrUnsupported) {
		return pathError(f.path, err)
	}
	return nil
}

func (f *File) name() error {
	switch {
	case f.temp == "" && !f.replace:
		return linkUnnamed(f.file, f.path)
	case f.temp == "": // only a rename replaces a file atomically
		f.temp = hiddenName(f.path)
		if err := linkUnnamed(f.file, f.temp); err != nil {
			return err
		}
	case !f.replace:
		if os.Link(f.temp, f.path) == nil {
			return nil
		}
		if _, err := os.Lstat(f.path); err == nil { // if path is free, Link failed for lack of hard links, so rename instead
			return syscall.EEXIST
		}
	}
	return os.Rename(f.temp, f.path)
}

// Discard closes the file and drops it, unless it is committed. It may be called again.
func (f *File) Discard() {
	f.file.Close()
	if f.temp != "" {
		os.Remove(f.temp)
		f.temp = ""
	}
}

// pathError wraps err with the final path, which the user knows, instead of a temporary name.
func pathError(path string, err error) error {
	if err == nil {
		return nil
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		err = errno
	}
	return &fs.PathError{Op: "write", Path: path, Err: err}
}

package server

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// blockBytes is the unit of st_blocks (inode(7)), whatever the file system's is.
const blockBytes = 512

// DiskUse returns the disk space of the files below a folder, including preallocated space.
// It skips the files whose names begin with one of the prefixes in except.
func DiskUse(folder string, except ...string) (bytes int64, err error) {
	err = filepath.WalkDir(folder, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil {
			return ignoreNotExist(err)
		}
		for _, prefix := range except {
			if strings.HasPrefix(entry.Name(), prefix) {
				return nil
			}
		}
		info, err := entry.Info()
		if err != nil {
			return ignoreNotExist(err)
		}
		if stat, ok := info.Sys().(*syscall.Stat_t); ok {
			bytes += stat.Blocks * blockBytes
		}
		return nil
	})
	return bytes, err
}

// ignoreNotExist drops the error for a file that was removed after its folder was read.
func ignoreNotExist(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

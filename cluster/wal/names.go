package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"

	"cloakroom/cluster/disk"
)

// People and tools leave other files among the logs, such as .keep or lost+found. The names
// tell them apart, and nothing with another name is opened, changed or removed.

const asidePattern = `\.aside-(\d{20}|new)`

var (
	folderName = regexp.MustCompile(`^r-[0-9a-f]{32}(` + asidePattern + `)?$`)
	asideName  = regexp.MustCompile(asidePattern + `$`)
	fileName   = regexp.MustCompile(`^(identity\.json|term|mark|retired|probe|[0-9a-f]{16}\.seg|[0-9a-f]{16}-[0-9a-f]{16}-[0-9a-f]{8,16}\.snap)(\.tmp)*$`)
)

// IsFolderName reports whether the cluster gives that name to the folder of a replica.
func IsFolderName(name string) bool { return folderName.MatchString(name) }

// IsFileName reports whether a replica's folder can have a file of that name.
func IsFileName(name string) bool { return fileName.MatchString(name) }

// Folders returns the folders of replicas in parent, also those that were set aside.
func Folders(fsys disk.FS, parent string) ([]fs.DirEntry, error) {
	entries, err := fsys.ReadDir(parent)
	return slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return e.Type().IsRegular() || !IsFolderName(e.Name()) }), err
}

// ownFiles returns the files in a replica's folder that are the replica's.
func ownFiles(fsys disk.FS, dir string) ([]fs.DirEntry, error) {
	entries, err := fsys.ReadDir(dir)
	return slices.DeleteFunc(entries, isStray), err
}

func isStray(e fs.DirEntry) bool { return !IsFileName(e.Name()) }

// removeFolder removes a replica's folder. If other files are in it, it removes only the replica's,
// and gives the folder a name that no replica has.
func removeFolder(fsys disk.FS, dir string) error {
	entries, err := fsys.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if !slices.ContainsFunc(entries, isStray) {
		return fsys.RemoveAll(dir)
	}
	for _, entry := range slices.DeleteFunc(entries, isStray) {
		if err := fsys.Remove(filepath.Join(dir, entry.Name())); err != nil {
			return err
		}
	}
	if err := fsys.SyncDir(dir); err != nil {
		return err
	}
	for n := 1; ; n++ {
		to := fmt.Sprintf("%s.other-files-%d", dir, n)
		if _, err := fsys.Stat(to); err != nil {
			return fsys.Rename(dir, to)
		}
	}
}

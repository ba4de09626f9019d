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

// People and tools leave other files among the logs, such as .keep or lost+found. The patterns below
// match the names that this package uses. A file with any other name is never opened, changed or removed.

// AsideFolder is the folder, among the logs of shards, that holds those which no replica uses and a recovery may need.
const AsideFolder = "aside"

const asidePattern = `\.aside-(\d{20}|new)`

var (
	folderName = regexp.MustCompile(`^r-[0-9a-f]{32}(` + asidePattern + `)?$`)
	asideName  = regexp.MustCompile(asidePattern + `$`)
	fileName   = regexp.MustCompile(`^(identity\.json|term|mark|retired|probe|[0-9a-f]{16}\.seg|[0-9a-f]{16}-[0-9a-f]{16}-[0-9a-f]{8,16}\.snap)(\.tmp)*$`)
)

// IsFolderName reports whether name has the form of a replica's folder, set aside or not.
func IsFolderName(name string) bool { return folderName.MatchString(name) }

// IsFileName reports whether a replica's folder can have a file of that name.
func IsFileName(name string) bool { return fileName.MatchString(name) }

// Folders returns the folders of replicas in parent, also those that were set aside.
func Folders(fsys disk.FS, parent string) ([]fs.DirEntry, error) {
	entries, err := fsys.ReadDir(parent)
	return slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return e.Type().IsRegular() || !IsFolderName(e.Name()) }), err
}

// ownFiles returns the files in a replica's folder whose names satisfy [IsFileName].
func ownFiles(fsys disk.FS, dir string) ([]fs.DirEntry, error) {
	entries, err := fsys.ReadDir(dir)
	return slices.DeleteFunc(entries, isForeign), err
}

func isForeign(e fs.DirEntry) bool { return !IsFileName(e.Name()) }

// removeFolder removes a replica's folder. If the folder also holds foreign files, it removes only the
// replica's files, and renames the folder so that it no longer looks like a replica's.
func removeFolder(fsys disk.FS, dir string) error {
	entries, err := fsys.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if !slices.ContainsFunc(entries, isForeign) {
		return fsys.RemoveAll(dir)
	}
	for _, entry := range slices.DeleteFunc(entries, isForeign) {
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

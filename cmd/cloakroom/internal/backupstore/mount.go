package backupstore

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"

	"cloakroom/internal/backup"
)

// ErrNotMounted says that an empty folder has taken the place of one that is [Location.InUse].
var ErrNotMounted = errors.New("the folder has lost its files, so its disk may not be mounted")

// isEmpty reports whether l is a local folder, and its listing has neither an ID nor a backup.
func (l Location) isEmpty(listing []string) bool {
	_, local := l.store.(folder)
	isIDOrBackup := func(name string) bool { return strings.HasPrefix(name, idPrefix) || backup.IsFileName(name) }
	return local && !slices.ContainsFunc(listing, isIDOrBackup)
}

// add calls create, which adds name to the folder. It leaves nothing in a mount point whose disk has gone
// since [Location.Identify], because a backup or an ID there would make the mount point look like the real folder.
func (l Location) add(ctx context.Context, name string, create func() error) error {
	if _, local := l.store.(folder); !local || !l.InUse {
		return create()
	}
	hasNothingElse := func() bool {
		all, err := l.store.list(ctx)
		return err == nil && l.isEmpty(slices.DeleteFunc(all, func(other string) bool { return other == name }))
	}
	before, err := os.Stat(l.folder + ".")
	if err != nil {
		return err
	}
	if hasNothingElse() {
		return ErrNotMounted
	}
	err = create()
	// If it is still the same folder, somebody has deleted the older backups, and the new one must stay.
	if after, _ := os.Stat(l.folder + "."); after != nil && !os.SameFile(before, after) && hasNothingElse() {
		if err == nil {
			_ = l.store.remove(ctx, name) // the file may be on the disk that has gone
		}
		return ErrNotMounted
	}
	return err
}

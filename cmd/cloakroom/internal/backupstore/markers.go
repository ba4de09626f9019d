package backupstore

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"

	"cloakroom/internal/backup"
)

// A marker is a small file whose name says something about the folder or about one backup. A backup's marker is
// younger than the backup, so a rule that deletes files by age never takes it first.
const (
	idPrefix = backup.FolderIDPrefix
	// sharedPrefix begins the name of a file which says that two clusters have saved to the folder in turns.
	sharedPrefix = "shared-"
	// sparedSuffix follows a backup's name in the name of a file that exempts it from thinning.
	sparedSuffix = ".spared"

	// NoID stands for the ID of a folder that has no such file. A folder that was reported under it keeps it
	// when it gets the file, because a report under a new ID would not replace the first.
	NoID = "-"
	// bucketIDPrefix begins an ID that follows from the S3 endpoint.
	bucketIDPrefix = "s3-"
)

// markedBackup returns the backup that a marker is about, or "".
func markedBackup(name string) string {
	for _, suffix := range []string{sparedSuffix, backup.ExpiresSuffix} {
		if of, ok := strings.CutSuffix(name, ".tar"+suffix); ok && strings.HasPrefix(of, "cloakroom-") {
			return of + ".tar"
		}
	}
	return ""
}

func isMarker(name string) bool { return strings.HasPrefix(name, idPrefix) || markedBackup(name) != "" }

// note stores a line of text in the folder, unless the name is taken.
func (l Location) note(ctx context.Context, name, text string) error {
	l.name = name
	err := l.Create(ctx, func(w io.Writer) error { _, err := fmt.Fprintln(w, text); return err })
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	return err
}

// Identity is the result of [Location.Identify].
type Identity struct {
	ID      string
	Listing []string
	// Unmarked means that the folder has no file with the ID yet.
	Unmarked bool
	// Empty means that a local folder has neither that file nor a backup. So has a mount point without its disk.
	Empty bool

	reported bool // the cluster knows the unmarked folder under ID
}

// Identify returns the ID of the folder l. known has the IDs under which the cluster knows a folder of that name.
func (l Location) Identify(ctx context.Context, known []string) (Identity, error) {
	all, err := l.store.list(ctx)
	if err != nil {
		return Identity{}, err
	}
	for _, name := range all {
		if id, ok := strings.CutPrefix(name, idPrefix); ok && id != "" {
			return Identity{ID: id, Listing: all}, nil
		}
	}
	found := Identity{ID: NoID, Listing: all, Unmarked: true}
	b, inS3 := l.store.(*bucket)
	switch {
	case l.isEmpty(all):
		found.Empty = true
	case len(known) == 1 && !strings.HasPrefix(known[0], bucketIDPrefix):
		// A rule or a job has deleted the file by its age.
		found.ID = known[0]
	case inS3:
		found.ID = b.id
	}
	found.reported = !found.Empty && slices.Contains(known, found.ID)
	return found, nil
}

// UnlistedID is [Location.Identify] for a folder that cannot be listed.
func (l Location) UnlistedID(known []string) string {
	if b, inS3 := l.store.(*bucket); inS3 && slices.Contains(known, b.id) {
		return b.id
	}
	return NoID
}

// Mark writes the file with the folder's ID, if it is missing. An unreported folder gets a new ID for [NoID].
func (l Location) Mark(ctx context.Context, found *Identity) error {
	if !found.Unmarked {
		return nil
	}
	if found.ID == NoID && !found.reported {
		found.ID = rand.Text()
	}
	l.InUse = !found.Empty
	return l.note(ctx, idPrefix+found.ID, "This file identifies a folder of Cloakroom's backups. Leave it here.")
}

// ExpireOld marks the backups of the cluster with that fingerprint that do not have the same history as own, or all of
// them if own is nil. A restore then passes over them, and they are deleted in their turn.
// It returns how many it has marked.
func (l Location) ExpireOld(ctx context.Context, cluster string, own *backup.Archive) (n int, _ error) {
	list, err := l.all(ctx)
	if err != nil {
		return 0, err
	}
	var inLine map[*backup.Archive]bool
	if own != nil {
		inLine = lineOf(own, list)
	}
	for _, e := range list {
		if e.fault != nil || e.expires {
			continue
		}
		a := e.archive
		sameHistory := inLine[a] && own.SameHistory(a)
		hasOwnClusterID := own != nil && a.Cluster == own.Cluster
		sameCluster := a.Fingerprint() == cluster || hasOwnClusterID
		if sameHistory || !sameCluster {
			continue
		}
		if err := e.expire(ctx); err != nil {
			return n, err
		}
		n++
	}
	return n, nil
}

func (e *entry) expire(ctx context.Context) error {
	return e.note(ctx, e.name+backup.ExpiresSuffix, backup.ExpiresText)
}

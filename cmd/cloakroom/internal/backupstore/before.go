package backupstore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"cloakroom/internal/backup"
)

// File is a backup with its archive from [backup.Skim].
type File struct {
	Location
	Archive *backup.Archive
}

// Before returns the newest backup at l that contains people and has no write from t on.
// It warns of the files that it cannot use.
func (l Location) Before(ctx context.Context, t time.Time, warn func(string)) (Location, *backup.Archive, error) {
	files, err := l.AllBefore(ctx, t, warn)
	if err != nil {
		return l, nil, err
	}
	return files[len(files)-1].Location, files[len(files)-1].Archive, nil
}

// AllBefore is like [Location.Before], but also returns the older backups, the oldest first.
// It leaves out one with a later time than a backup of a later state, which a wrong clock can cause.
func (l Location) AllBefore(ctx context.Context, t time.Time, warn func(string)) (files []File, _ error) {
	list, err := l.all(ctx)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(list, func(e entry) bool { return e.fault == nil && !e.expires }); i >= 0 {
		kept := list[i].archive
		list = slices.DeleteFunc(list, func(e entry) bool {
			return e.expires && e.fault == nil && conflicts(e.archive, kept)
		})
	}
	var early []*backup.Archive
	oldest := ""
	at := map[*backup.Archive]Location{}
	for _, e := range list {
		switch a := e.archive; {
		case e.fault != nil:
			warn("a backup cannot be used: " + e.fault.Error())
		case a.Shards == 0:
			continue // it has no people
		case a.Completed().Before(t):
			early = append(early, a)
			at[a] = e.Location
		default:
			oldest = ": the oldest is from " + a.Completed().Format(time.RFC3339)
		}
	}
	if len(early) == 0 {
		return nil, fmt.Errorf("%s has no backup with people from before %s%s", l, t.UTC().Format(time.RFC3339), oldest)
	}
	set := backup.Choose(early)
	if slices.ContainsFunc(early, func(a *backup.Archive) bool { return conflicts(a, set.Newest) }) {
		return nil, fmt.Errorf("%s holds backups of several clusters or rehearsals, or of copies of a node: "+
			"name the file, or see `cloakroom health`. The newest of each are:%s", l, backup.Choices(set.Files))
	}
	for _, a := range slices.SortedFunc(slices.Values(early), backup.NewestFirst) {
		if len(files) == 0 || a.Completed().Before(files[len(files)-1].Archive.Completed()) {
			files = append(files, File{at[a], a})
		}
	}
	slices.Reverse(files)
	return files, nil
}

// conflicts reports whether a cannot be from the past of the cluster that took b.
func conflicts(a, b *backup.Archive) bool {
	if a.Cluster != b.Cluster || a.Diverged(b) {
		return true
	}
	return a.Recoveries >= b.Recoveries && !a.SameLineage(b)
}

// all returns the backup l, or every backup in the folder l, each read with [backup.Skim].
func (l Location) all(ctx context.Context) ([]entry, error) {
	if l.IsFolder() {
		list, err := l.entries(ctx, true, func(string) bool { return true })
		ofCluster := func(e entry) bool { return e.fault == nil && e.archive.Fingerprint() == l.Cluster }
		if slices.ContainsFunc(list, ofCluster) {
			list = slices.DeleteFunc(list, func(e entry) bool { return e.fault == nil && !ofCluster(e) })
		}
		return list, err
	}
	a, err := l.skim(ctx)
	return []entry{{Location: l, archive: a}}, err
}

package backupstore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"cloakroom/internal/backup"
)

// Before returns the newest backup at l that contains people and has no write from t on. The archive comes
// from [backup.Skim]. Before warns of the files that it cannot use.
func (l Location) Before(ctx context.Context, t time.Time, warn func(string)) (Location, *backup.Archive, error) {
	list, err := l.all(ctx)
	if err != nil {
		return l, nil, err
	}
	var early []*backup.Archive
	oldest := ""
	for _, e := range list {
		switch a := e.archive; {
		case e.fault != nil:
			warn("a backup cannot be used: " + e.fault.Error())
		case a.Shards == 0:
		case a.Completed().Before(t):
			early = append(early, a)
		default:
			oldest = ": the oldest is from " + a.Completed().Format(time.RFC3339)
		}
	}
	if len(early) == 0 {
		return l, nil, fmt.Errorf("%s has no backup with people from before %s%s", l, t.UTC().Format(time.RFC3339), oldest)
	}
	set := backup.Choose(early)
	if slices.ContainsFunc(early, func(a *backup.Archive) bool {
		return a.Cluster != set.Newest.Cluster || a.Recoveries == set.Newest.Recoveries && !a.SameLineage(set.Newest)
	}) {
		return l, nil, fmt.Errorf("%s holds backups of several clusters or rehearsals: name the file. The newest of each are:%s", l, choices(set.Files))
	}
	return list[slices.IndexFunc(list, func(e entry) bool { return e.archive == set.Newest })].Location, set.Newest, nil
}

// all returns the backup l, or every backup in the folder l, each read with [backup.Skim].
func (l Location) all(ctx context.Context) ([]entry, error) {
	if l.IsFolder() {
		return l.entries(ctx, true, func(string) bool { return true })
	}
	a, err := l.skim(ctx)
	return []entry{{Location: l, archive: a}}, err
}

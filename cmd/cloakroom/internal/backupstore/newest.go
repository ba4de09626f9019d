package backupstore

import (
	"context"
	"fmt"
	"slices"

	"cloakroom/internal/backup"
)

// Newest returns the backup l, or for a folder its newest backup with shards and its backup with the newest
// directory. If the newest backup may not be the best one to restore, it leaves the choice to the user.
func (l Location) Newest(ctx context.Context, warn func(string)) (found []Location, err error) {
	if !l.IsFolder() {
		return []Location{l}, nil
	}
	list, err := l.all(ctx)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(list, func(e entry) bool { return e.fault == nil && !e.expires && e.archive.Shards > 0 }) {
		list = slices.DeleteFunc(list, func(e entry) bool { return e.expires })
	}
	whole, err := readableArchives(list, warn)
	if err != nil {
		return nil, err
	}
	if len(whole) == 0 {
		return nil, fmt.Errorf("%s holds no backup whose name ends in .tar: "+
			"check the path, or name the file if it has another ending", l)
	}
	set := backup.Choose(whole)
	if _, others := backup.Line(set.Files[0], whole); len(others) > 0 {
		if backup.SeveralSigners(whole) {
			return nil, fmt.Errorf("%s holds backups of several clusters, or of several histories of one, as after new keys: "+
				"name the files, or give --cluster the fingerprint that you noted. "+
				"The newest of each are:%s", l, backup.Choices(set.Files))
		}
		return nil, fmt.Errorf("%s holds backups of several histories of one cluster, "+
			"as after a rollback, a copy of a node, a rehearsal or a recovery: name the files of one. "+
			"The newest of each are:%s", l, backup.Choices(set.Files))
	}
	if newest := set.Newest; newest != nil { // a restored cluster has the erasures of the backups from before
		whole = slices.DeleteFunc(whole, func(a *backup.Archive) bool { return a.Recoveries < newest.Recoveries })
		beforeRestore := func(a *backup.Archive) bool { return a.Recoveries < newest.Recoveries && a.Shards > 0 }
		if i := slices.IndexFunc(set.Files, beforeRestore); i >= 0 {
			warn(fmt.Sprintf("the newest backup is of a cluster that was restored itself; "+
				"the last one from before that restore is %s, with %d people",
				set.Files[i].Name, set.Files[i].Subjects))
		}
		set = backup.Choose(whole)
	}
	if set.People != set.Newest {
		return nil, fmt.Errorf("the newest backup in %s was taken after a loss, and lacks people: name the files. "+
			"If you name a newer one too, the older gives the people, "+
			"and the newer adds its erasures:%s", l, backup.Choices(set.Files))
	}
	for _, text := range set.Warnings {
		warn(text)
	}
	for _, e := range list {
		if e.fault == nil && (e.archive == set.Files[0] || e.archive == set.People) {
			found = append(found, e.Location)
		}
	}
	return found, nil
}

// readableArchives returns the archives in list, which has the latest first. A backup that cannot be read is an error,
// unless a newer one replaces it.
func readableArchives(list []entry, warn func(string)) (whole []*backup.Archive, _ error) {
	foundPeople := false
	for _, e := range list {
		if e.fault == nil {
			whole = append(whole, e.archive)
			foundPeople = foundPeople || e.archive.Shards > 0
			continue
		}
		isOlderDirectory := len(whole) > 0 && !hasPeople(e.usual)
		if !foundPeople && !isOlderDirectory {
			return nil, fmt.Errorf("%w; to use older backups of the folder, name them", e.fault)
		}
		warn("an older backup cannot be used: " + e.fault.Error())
	}
	return whole, nil
}

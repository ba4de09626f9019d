package backupstore

import (
	"cmp"
	"context"
	"slices"

	"cloakroom/internal/backup"
)

// Predecessor returns the newest backup of the largest cluster in the folder l, or nil if none has people. A cluster that is founded beside
// it may stand in for a lost disk. The error says why a file that may be such a backup cannot be read.
func (l Location) Predecessor(ctx context.Context) (*backup.Archive, error) {
	list, err := l.entries(ctx, true, hasPeople)
	if found := predecessor(&backup.Archive{}, list); found != nil {
		return found, nil
	}
	for _, e := range list {
		err = cmp.Or(err, e.fault)
	}
	return nil, err
}

// predecessor returns the newest backup of the largest of the other clusters that stopped saving before that of own began to.
// Clusters that share a folder save in turns, so they are not each other's predecessors. A restored cluster has none.
func predecessor(own *backup.Archive, list []entry) (found *backup.Archive) {
	stopped := map[string]bool{}
	for _, e := range list { // the latest first
		a := e.archive
		if e.fault != nil || a.Cluster == own.Cluster || own.Recoveries > 0 {
			continue
		}
		if _, seen := stopped[a.Fingerprint()]; !seen {
			stopped[a.Fingerprint()] = !slices.ContainsFunc(list, func(o entry) bool { return o.fault == nil && o.archive.Cluster == own.Cluster && o.usual < e.usual })
		}
		if stopped[a.Fingerprint()] && a.Subjects > 0 && (found == nil || a.Cluster != found.Cluster && a.Subjects > found.Subjects) {
			found = a
		}
	}
	return found
}

package backupstore

import (
	"context"
	"fmt"
	"slices"

	"cloakroom/internal/backup"
)

// Predecessor returns the newest backup of the largest cluster in the folder l, or nil if none has people.
// A cluster that is founded beside it may stand in for a lost disk.
// The error says why a file that may be such a backup cannot be read.
func (l Location) Predecessor(ctx context.Context) (*backup.Archive, error) {
	list, err := l.entries(ctx, true, hasPeople)
	if err != nil {
		return nil, err
	}
	if found := predecessor(&backup.Archive{}, list); found != nil {
		return found, nil
	}
	for _, e := range list {
		if e.fault != nil {
			return nil, e.fault
		}
	}
	return nil, nil
}

// ofEarlierClusters returns the backups of the clusters that stopped saving before that of own began to.
// It writes a marker for each other cluster, because thinning deletes the backups that show it.
// all is the folder's listing.
func (l Location) ofEarlierClusters(
	ctx context.Context, own *backup.Archive, list []entry, all []string,
) (rest []entry) {
	ofOwnCluster := func(e entry) bool { return e.fault == nil && e.archive.Cluster == own.Cluster }
	peers := map[string]bool{}
	for i, e := range list { // the latest first
		if e.fault != nil || e.archive.Cluster == own.Cluster {
			continue
		}
		name := fmt.Sprintf("%s%x-%x", sharedPrefix, own.Cluster[:4], e.archive.Cluster[:4])
		if peers[name] || slices.Contains(all, name) {
			continue
		}
		if slices.ContainsFunc(list[i:], ofOwnCluster) {
			peers[name] = true
			// If this fails, the next call tries again.
			_ = l.note(ctx, name, "Two clusters have saved to this folder in turns. Leave this file here.")
		} else {
			rest = append(rest, e)
		}
	}
	return rest
}

// predecessor returns the newest backup of the largest of the listed clusters. A restored cluster has none.
func predecessor(own *backup.Archive, list []entry) (found *backup.Archive) {
	if own.Recoveries != 0 {
		return nil
	}
	for _, e := range list { // the latest first
		a := e.archive
		if e.fault != nil || a.Subjects == 0 {
			continue
		}
		ofLargerCluster := found != nil && a.Cluster != found.Cluster && a.Subjects > found.Subjects
		if found == nil || ofLargerCluster {
			found = a
		}
	}
	return found
}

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

// ofEarlierClusters returns the backups of the clusters that stopped saving here before the cluster of own began. A
// cluster that has saved here since then only shares the folder. It gets a marker with [sharedPrefix], because thinning
// may delete the backups that show the overlap. all is the folder's listing.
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

// predecessor returns the newest backup of the listed cluster with the most people. It returns nil if own is of a
// recovered or restored cluster, because that did not begin empty.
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

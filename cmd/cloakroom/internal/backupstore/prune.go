package backupstore

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"time"

	"cloakroom/internal/backup"
)

// Pruned is the result of [Location.Prune].
type Pruned struct {
	Deleted   []string `json:"deleted,omitempty"`
	Versioned bool     `json:"versioned,omitempty"` // the bucket keeps what was deleted
	// Foreign counts the backups of another cluster or history, or from before a loss, a recovery or a restore.
	Foreign   int      `json:"foreign,omitempty"`
	Spared    []string `json:"spared,omitempty"` // the other backups that were not counted, each with the reason
	Young     int      `json:"-"`                // how many backups stay only because of the maximum age
	Undeleted error    `json:"-"`                // why the last of the files that could not be deleted stays
}

// remove deletes a backup, and reports whether it is gone. Once the storage has stopped answering, it tries no more.
func (p *Pruned) remove(ctx context.Context, l Location) bool {
	if errors.Is(p.Undeleted, errNoAnswer) {
		return false
	}
	if err := l.Remove(ctx); err != nil && !errors.Is(err, fs.ErrNotExist) { // otherwise another command was faster
		p.Undeleted = err
		return false
	}
	p.Deleted = append(p.Deleted, l.String())
	return true
}

// Prune deletes the backups that the backup own, stored at l, supersedes, except for the newest keep-1. It neither
// counts nor deletes a backup that may hold something that own lacks. Concurrent commands therefore never delete the
// newest backup. maxAge is that of a job which saves to the same folder, or 0. Backups up to that age are left to it.
func (l Location) Prune(ctx context.Context, own *backup.Archive, keep int, maxAge time.Duration) (Pruned, error) {
	withPeople := hasPeople(l.name)
	otherOfSameKind := func(name string) bool { return name != l.name && hasPeople(name) == withPeople }
	list, err := l.entries(ctx, false, otherOfSameKind) // somebody who renames a backup wants to keep it
	toDelete, p := l.planPruning(own, list, keep, maxAge)
	for _, e := range toDelete {
		p.remove(ctx, e.Location)
	}
	p.checkVersions(ctx, l.store)
	return p, err
}

// checkVersions reports whether the store may still have deleted backups, and records why. A bucket may, unless it says
// that it never kept versions.
func (p *Pruned) checkVersions(ctx context.Context, s store) bool {
	b, inS3 := s.(*bucket)
	if !inS3 {
		return false
	}
	var err error
	p.Versioned, err = b.keepsVersions(ctx)
	if err != nil {
		p.Spared = append(p.Spared, "old versions that the bucket may have, so receipts cannot say that a person is gone: "+err.Error())
	}
	return p.Versioned || err != nil
}

// planPruning returns the listed backups that [Location.Prune] deletes, and a report on the others. It does no I/O.
func (l Location) planPruning(
	own *backup.Archive, list []entry, keep int, maxAge time.Duration,
) (toDelete []entry, p Pruned) {
	inLine := lineOf(own, list)
	kept := 1 // own
	var ofCluster, surplus []entry
	for _, e := range list { // the latest first
		if e.fault != nil {
			p.Spared = append(p.Spared, e.fault.Error())
			continue
		}
		a := e.archive
		sameCluster := a.Cluster == own.Cluster
		if sameCluster {
			ofCluster = append(ofCluster, e)
		}
		sameHistory := inLine[a] && own.SameHistory(a)
		switch {
		case !sameHistory && sameCluster && e.expires: // it is not counted, and stays until enough newer ones exist
			if kept == keep && e.name < l.name {
				surplus = append(surplus, e)
			}
		case !sameHistory:
			p.Foreign++
		case !supersedes(own, a):
			p.Spared = append(p.Spared, a.Name+": it is newer, by its time or its content")
		case a.Audit && !own.Audit:
			p.Spared = append(p.Spared, a.Name+": it has audit logs")
		case kept < keep:
			kept++
		default:
			surplus = append(surplus, e)
		}
	}
	now := trustedTime(own.Completed(), ofCluster)
	for _, e := range surplus {
		young := maxAge > 0 && now.Sub(e.archive.Completed()) <= maxAge
		// --keep 1 after a change of the shares is how an operator ends the backups that the old shares open.
		ended := keep == 1 && e.archive.KeyringHeader.Recovery.Fingerprint() != own.KeyringHeader.Recovery.Fingerprint()
		if young && !ended {
			p.Young++
		} else {
			toDelete = append(toDelete, e)
		}
	}
	return toDelete, p
}

// supersedes reports whether own is newer than a, a backup of the same history, both by its time and by its content.
func supersedes(own, a *backup.Archive) bool {
	return a.Created < own.Created && a.Began <= own.Began && a.Index <= own.Index
}

// lineOf returns the set of the listed backups that are in the same line of history as own.
func lineOf(own *backup.Archive, list []entry) map[*backup.Archive]bool {
	line, _ := backup.Line(own, archivesOf(list))
	set := map[*backup.Archive]bool{}
	for _, a := range line {
		set[a] = true
	}
	return set
}

// archivesOf returns the listed backups that can be read.
func archivesOf(list []entry) (files []*backup.Archive) {
	for _, e := range list {
		if e.archive != nil {
			files = append(files, e.archive)
		}
	}
	return files
}

// PruneUrgent deletes the backups at [Location.Urgent] that own supersedes, or that have expired.
// It counts those of another history.
func (s *Series) PruneUrgent(ctx context.Context, own *backup.Archive, t *Thinned) error {
	all, err := s.store.list(ctx)
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(name string) bool { return !strings.Contains(name, urgentSuffix) })
	list, err := s.entriesOf(ctx, all, nil, true, func(string) bool { return true })
	inLine := lineOf(own, list)
	for _, e := range list {
		a := e.archive
		if e.fault != nil || a.Cluster != own.Cluster {
			continue
		}
		superseded := inLine[a] && a.Compare(own) < 0
		expired := e.expires && s.MaxAge > 0 && own.Completed().Sub(a.Completed()) > s.MaxAge
		switch {
		case superseded || expired:
			t.remove(ctx, e.Location)
		case !inLine[a] && !e.expires:
			t.countDiverged(a)
		}
	}
	return err
}

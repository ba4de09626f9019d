package backup

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/snapshot"
)

// Compare orders two backups of one cluster by the age of their directories, the older first.
func (a *Archive) Compare(b *Archive) int {
	return cmp.Or(cmp.Compare(a.Recoveries, b.Recoveries), cmp.Compare(a.Index, b.Index), cmp.Compare(a.Created, b.Created))
}

// Completed returns the time of the last snapshot of a shard. The backup has no later write of a person.
func (a *Archive) Completed() time.Time {
	last := a.Created
	for _, s := range a.shards {
		last = max(last, s.Created)
	}
	return time.UnixMilli(last).UTC()
}

// restarts returns [Header.Restarts]. Release 0.3.0 does not write it, so it is computed from the shards' generations.
func (a *Archive) restarts() (n uint64) {
	for _, s := range a.shards {
		n += uint64(s.Generation) - 1
	}
	return max(n, a.Restarts)
}

// SameLineage reports whether two backups are of one cluster, with no recovery of its directory and no restore between them.
func (a *Archive) SameLineage(b *Archive) bool {
	return a.Cluster == b.Cluster && a.Lineage == b.Lineage && a.Fingerprint() == b.Fingerprint()
}

// SameHistory reports whether two backups have the same lineage, and no shard was lost or recovered between them.
func (a *Archive) SameHistory(b *Archive) bool {
	return a.SameLineage(b) && a.restarts() == b.restarts()
}

// lacksPeopleOf reports whether a shard has restarted since the older backup, and now has fewer people.
// Erased people count, because a shard keeps their tombstones.
func (a *Archive) lacksPeopleOf(older *Archive) bool {
	for i, s := range a.shards[:min(len(a.shards), len(older.shards))] {
		if was := older.shards[i]; s.Generation != was.Generation && s.Living+s.Erased < was.Living+was.Erased {
			return true
		}
	}
	return false
}

// Positions returns the generation and the log index of each shard.
func (a *Archive) Positions() (list [][2]uint64) {
	for _, s := range a.shards {
		list = append(list, [2]uint64{uint64(s.Generation), s.Index})
	}
	return list
}

// Origins returns where the snapshot of each shard was taken.
func (a *Archive) Origins() (list []snapshot.Origin) {
	for _, s := range a.shards {
		list = append(list, s.Origin)
	}
	return list
}

// erased counts the erased pseudonyms in the shards.
func (a *Archive) erased() (n uint64) {
	for _, s := range a.shards {
		n += s.Erased
	}
	return n
}

// ErasedSince counts the pseudonyms that were erased between an older backup with shards and a.
func (a *Archive) ErasedSince(older *Archive) (n uint64) {
	for i, s := range a.shards[:min(len(a.shards), len(older.shards))] {
		n += s.Erased - min(s.Erased, older.shards[i].Erased)
	}
	return n
}

// ChangesSince estimates how many people were overwritten, erased or wiped between an older backup and a.
func (a *Archive) ChangesSince(older *Archive) uint64 {
	n := a.Overwrites
	if a.Incarnation == older.Incarnation && n >= older.Overwrites {
		n -= older.Overwrites
	}
	return max(n, a.ErasedSince(older), older.Subjects-min(older.Subjects, a.Subjects))
}

// Set is the backups of one restore. Both a restore and a check use it, so they agree.
type Set struct {
	Files  []*Archive // the newest directory first
	People *Archive   // the backup from which the shards are restored
	// Newest is the newest backup with shards. People is older if Newest has lost people, or is after the time of [NewSetBefore].
	Newest   *Archive
	Warnings []string
	Pieces   []StoredPiece // of audit logs; the caller sets them
}

// ErrNoPeople says that all backups are of the directory alone.
var ErrNoPeople = errors.New("no backup has shards: add one that was taken without --directory-only")

// NewestFirst orders backups with shards by the state of their people.
func NewestFirst(a, b *Archive) int {
	return cmp.Or(cmp.Compare(b.Recoveries, a.Recoveries), cmp.Compare(b.Began, a.Began), b.Compare(a))
}

// Choose sorts backups, and sets People to the one from which the shards are restored. People is nil if no backup has shards.
func Choose(files []*Archive) *Set {
	s := &Set{Files: slices.SortedFunc(slices.Values(files), func(a, b *Archive) int { return b.Compare(a) })}
	full := slices.DeleteFunc(slices.Clone(files), func(a *Archive) bool { return a.Shards == 0 })
	if len(full) == 0 {
		return s
	}
	slices.SortFunc(full, NewestFirst)
	latest := slices.MaxFunc(full, func(a, b *Archive) int { return cmp.Compare(a.Created, b.Created) })
	s.People, s.Newest = full[0], full[0]
	for _, older := range slices.CompactFunc(full, (*Archive).SameHistory)[1:] {
		if s.People.lacksPeopleOf(older) {
			s.warn("%s was taken after a loss, and has only %d people, so the people come from %s: to prefer the newer backup, leave out the older",
				s.People.Name, s.People.Subjects, older.Name)
			s.People = older
		} else {
			s.warn("%s is from before a loss, a recovery or a restore, and may have people that %s lacks: to get those instead, leave out the second and repeat its erasures",
				older.Name, s.People.Name)
		}
	}
	if latest.Created > s.Newest.Created {
		s.warn("%s has a later time than %s, but an earlier state: a clock was wrong, the node ran on an old folder, or one is of a rehearsal", latest.Name, s.Newest.Name)
	}
	return s
}

func (s *Set) warn(format string, args ...any) {
	s.Warnings = append(s.Warnings, fmt.Sprintf(format, args...))
}

// NewSet is [Choose] for backups that must fit together. It returns the set also with [ErrNoPeople].
func NewSet(files []*Archive) (*Set, error) { return NewSetBefore(files, time.Time{}) }

// NewSetBefore is like [NewSet], but takes the shards from a backup that was complete before t, unless t is
// zero. The directory still comes from the later backups, so their erasures apply.
func NewSetBefore(files []*Archive, t time.Time) (*Set, error) {
	s := Choose(files)
	if !t.IsZero() {
		early := Choose(slices.DeleteFunc(slices.Clone(files), func(a *Archive) bool { return !a.Completed().Before(t) }))
		if early.People == nil {
			return nil, fmt.Errorf("no backup with people is from before %s", t.UTC().Format(time.RFC3339))
		}
		s.People, s.Warnings = early.People, early.Warnings
	}
	newest := s.Files[0]
	for i, f := range s.Files[1:] {
		switch before := s.Files[i]; {
		case f.Cluster != newest.Cluster || f.Fingerprint() != newest.Fingerprint():
			return nil, fmt.Errorf("%s and %s are of different clusters: name the backups of one", newest.Name, f.Name)
		case f.Recoveries == before.Recoveries && f.Lineage != before.Lineage:
			return nil, fmt.Errorf("%s and %s are of clusters that went on from different recoveries or restores, such as a drill: name the backups of one", before.Name, f.Name)
		case f.Diverged(before), f.Diverged(newest):
			return nil, fmt.Errorf("%s and %s are of copies of the cluster that ran separately: name the backups of one", newest.Name, f.Name)
		}
	}
	if s.People == nil {
		return s, ErrNoPeople
	}
	for _, f := range s.olderKeys() {
		if !f.SameShares(newest) {
			return nil, fmt.Errorf("%s needs a key that %s no longer has, and opens with other shares: name the backup that ended the key rotation instead of the first, "+
				"or leave out the second and repeat its erasures", f.Name, newest.Name)
		}
	}
	if s.People.Loss {
		s.warn("%s was taken while a loss was not accepted, so it may lack people", s.People.Name)
	}
	if newest.Recoveries > 0 && newest.Restarts == 0 { // release 0.3.0 wrote this backup, so it lacks UnknownSince
		s.warn("if %s was taken before a restore was accepted, erasures are unknown from an earlier time on: 'cloakroom health' names it after the unseal", newest.Name)
	} else if newest.Recoveries > 0 && newest.Loss && newest.UnknownSince == 0 {
		s.warn("%s was taken soon after a recovery or a restore: if you had not yet repeated the erasures since the time in its plan, repeat those too", newest.Name)
	}
	return s, nil
}

// Directories returns the newest backup of each lineage. Its list of erasures includes those of the lineage's older backups.
func (s *Set) Directories() []*Archive {
	return slices.CompactFunc(slices.Clone(s.Files), (*Archive).SameLineage)
}

// Audit returns the newest backup that has audit logs, or nil.
func (s *Set) Audit() *Archive {
	if at := slices.IndexFunc(s.Files, func(f *Archive) bool { return f.Audit }); at >= 0 {
		return s.Files[at]
	}
	return nil
}

// OlderKeyrings returns the keyring files of older backups with key epochs that the restore needs and the newest backup lacks.
func (s *Set) OlderKeyrings() (files [][]byte) {
	for _, f := range s.olderKeys() {
		files = append(files, f.Keyring)
	}
	for _, f := range s.Files[1:] {
		if f.SameShares(s.Files[0]) && slices.ContainsFunc(s.Pieces, func(p StoredPiece) bool { return p.Epoch < s.Files[0].Oldest && f.HasKey(p.Epoch) }) {
			files = append(files, f.Keyring)
		}
	}
	return files
}

// olderKeys returns those backups of a restore that need a key epoch which the newest backup's keyring lacks.
func (s *Set) olderKeys() []*Archive {
	return slices.DeleteFunc(append(s.Directories(), s.People, s.Audit()), func(f *Archive) bool {
		return f == nil || f == s.Files[0] || f.Lowest >= s.Files[0].Oldest && f.Highest <= s.Files[0].Highest
	})
}

// Known returns the time up to which the backups know all erasures, in Unix milliseconds.
func (s *Set) Known() int64 { return cmp.Or(s.Files[0].UnknownSince, s.Files[0].Created) }

// EarlierRestores returns the restores that the cluster had gone through when the newest backup was taken. The manifests of 0.11.0 and
// older say at most that there was one, and have its time only until it was accepted.
func (s *Set) EarlierRestores() directory.RestoreHistory {
	switch newest := s.Files[0]; {
	case newest.Restores != directory.RestoreHistory{}:
		return newest.Restores
	case newest.UnknownSince != 0:
		return directory.RestoreHistory{Known: newest.UnknownSince, Incomplete: newest.Recoveries > 1}
	default:
		return directory.RestoreHistory{Incomplete: newest.RestoredFrom != nil}
	}
}

// ErrOtherCluster says that a backup has another signer than the expected one.
var ErrOtherCluster = errors.New("it is of another cluster")

// CheckCluster returns [ErrOtherCluster] unless the cluster with that fingerprint has signed a. "" accepts any.
func (a *Archive) CheckCluster(fingerprint string) error {
	if fingerprint != "" && a.Fingerprint() != fingerprint {
		return fmt.Errorf("%w, whose fingerprint begins with %.15s; --cluster wants the cluster's fingerprint that you noted, and not a node's", ErrOtherCluster, a.Fingerprint())
	}
	return nil
}

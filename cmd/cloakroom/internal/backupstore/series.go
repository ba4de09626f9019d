package backupstore

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"cloakroom/internal/backup"
)

const day = 24 * time.Hour

// Series is a folder of backups, of which [Series.Thin] keeps fewer the older they are.
// It is not safe for concurrent use.
type Series struct {
	Location
	MaxAge time.Duration // if it is 0, Thin only counts the backups
	// A backup with fewer people than QuietBelow is spared after a large change like any other,
	// but not listed in [Pruned.Spared].
	QuietBelow uint64

	skimmed []entry // by the last call of Thin; skimming a file takes many requests to S3
	// refused has the backups that could not be deleted since refusedAt. A bucket with locks may have thousands.
	refused   map[string]error
	refusedAt time.Time
}

// ParseFolder is [Parse] for a folder, which need not exist. It makes a path absolute.
func ParseFolder(text string) (_ Location, err error) {
	if text == "" {
		return Parse(text)
	}
	if !strings.Contains(text, "://") {
		if text, err = filepath.Abs(text); err != nil {
			return Location{}, err
		}
	}
	return Parse(strings.TrimSuffix(text, "/") + "/")
}

// Thinned is the result of [Series.Thin].
type Thinned struct {
	Pruned
	// Oldest has the lowest [backup.Archive.Positions] of the cluster's backups that are left; nil if unknown.
	Oldest    [][2]uint64
	Unbounded bool            // some of the backups that are left will not be deleted at the maximum age
	Usable    *backup.Archive // the oldest backup that is left and that a revert can use

	// Earlier counts the backups from before a restore or a loss, and Diverged those of another history. Both leave out
	// the backups that [Location.ExpireOld] has marked.
	Earlier, Diverged int
	Predecessor       *backup.Archive // see [predecessor]
	// Other names the latest of the Diverged backups, and the one with its people if it has none.
	Other  []string
	latest *backup.Archive // the first of Other

	Unreadable error // why one of the files cannot be read
	Daily      bool  // earlier backups exist, and came about once a day or more often
}

// keep records that a stays in the folder beside own.
func (t *Thinned) keep(a, own *backup.Archive) {
	if a.SameLineage(own) && !a.Diverged(own) && a.Lowest >= own.Oldest && a.Created < t.Usable.Created {
		t.Usable = a
	}
	for i, at := range a.Positions() {
		if i < len(t.Oldest) && slices.Compare(at[:], t.Oldest[i][:]) < 0 {
			t.Oldest[i] = at
		}
	}
}

// countDiverged records that a is of another history.
func (t *Thinned) countDiverged(a *backup.Archive) {
	t.Diverged++
	if t.latest == nil || a.Created > t.latest.Created {
		t.latest = a
	}
}

// keepIndefinitely records that a stays in the folder even beyond the maximum age.
func (t *Thinned) keepIndefinitely(a, own *backup.Archive) {
	t.Unbounded = true
	t.keep(a, own)
}

// markUnknown records that the folder may hold data of any age, which thinning will not delete.
func (t *Thinned) markUnknown() {
	t.Oldest = nil
	t.Unbounded = true
}

// Thin deletes older backups of people that are superseded by own, a backup that the caller has just verified.
// Within the maximum age, it keeps all backups of the last hour, the last one of each hour for a day, the last one of
// each day, and the two that precede a change to many people, or one that may still become such a change.
func (s *Series) Thin(ctx context.Context, own *backup.Archive) (Thinned, error) {
	t, err := s.thinAt(ctx, own, own.Completed())
	// This comes last, because versioning may have begun before any of the deletions.
	if err == nil && t.checkVersions(ctx, s.store) {
		t.markUnknown()
	}
	return t, err
}

// MakeRoom is [Series.Thin] for a folder that had no room for the backup with the header h. It verifies the
// newest stored backup of the same history again, and then deletes older backups that this one supersedes.
func (s *Series) MakeRoom(ctx context.Context, h backup.Header) (deleted []string, _ error) {
	list, err := s.entries(ctx, false, hasPeople)
	i := slices.IndexFunc(list, func(e entry) bool {
		if e.fault != nil || e.expires {
			return false
		}
		a := e.archive
		sameHistory := a.Cluster == h.Cluster && a.Lineage == h.Lineage && a.Restarts == h.Restarts
		return sameHistory && a.Created <= h.Created
	})
	if i < 0 {
		return nil, err
	}
	newest, err := list[i].check(ctx)
	if err != nil {
		return nil, err
	}
	t, err := s.thinAt(ctx, newest, time.UnixMilli(h.Created))
	return t.Deleted, err
}

// IsFull reports whether a write has failed because a disk or its quota is full.
func IsFull(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

func hasPeople(usualName string) bool { return !backup.IsDirectoryName(usualName) }

// thinAt is [Series.Thin] with the ages counted from now.
func (s *Series) thinAt(ctx context.Context, own *backup.Archive, now time.Time) (t Thinned, err error) {
	all, err := s.store.list(ctx)
	if err != nil {
		return t, err
	}
	if s.InUse && s.isEmpty(all) { // receipts would otherwise say that the older backups are gone
		return t, ErrNotMounted
	}
	t.Oldest = own.Positions()
	t.Usable = own
	older, expiring, err := s.replacedBy(ctx, own, all, &t)
	if err != nil {
		return t, err
	}
	s.removeLeftovers(ctx, all, &t)
	if slices.ContainsFunc(all, func(name string) bool { return strings.HasSuffix(name, urgentSuffix) }) {
		if err := s.PruneUrgent(ctx, own, &t); err != nil {
			return t, err
		}
	}
	if t.latest != nil {
		for _, a := range t.latest.WithPeople(archivesOf(s.skimmed)) {
			t.Other = append(t.Other, filepath.Base(a.Name))
		}
	}
	if s.MaxAge == 0 {
		for _, e := range slices.Concat(older, expiring) {
			t.keep(e.archive, own)
		}
		return t, nil
	}
	marked, suspect := s.markChanges(ctx, own, older, all)
	if now.Sub(s.refusedAt).Abs() > time.Hour {
		s.refused = map[string]error{}
		s.refusedAt = now
	}
	now = trustedTime(now, slices.Concat(older, expiring))
	plan := s.planThinning(own, older, marked, suspect, now)
	for _, e := range expiring {
		tooOld := now.Sub(e.archive.Completed()) > s.MaxAge
		plan.decisions = append(plan.decisions, decision{backup: e, remove: tooOld})
	}
	s.applyThinning(ctx, plan, own, &t)
	return t, ctx.Err()
}

// thinningPlan says which backups are deleted.
type thinningPlan struct {
	decisions []decision
	spared    []string // for [Pruned.Spared]
	daily     bool     // for [Thinned.Daily]
}

// decision says whether one backup is deleted or kept.
type decision struct {
	backup entry
	remove bool
}

// planThinning decides about the backups that own supersedes. older has the newest first, and marked and suspect are
// the results of [Series.markChanges]. It does no I/O, and changes nothing.
func (s *Series) planThinning(
	own *backup.Archive, older []entry, marked []bool, suspect int, now time.Time,
) thinningPlan {
	var plan thinningPlan
	nextKept := own.Completed() // the time of the next newer backup that stays
	plan.daily = len(older) > 0 && nextKept.Sub(older[0].archive.Completed()) < day+2*time.Hour
	for i, e := range older {
		at := e.archive.Completed()
		if nextKept.Sub(at) > 2*day { // thinning leaves one backup of each day
			plan.daily = false
		}
		// Two backups stay before a change, because it may have begun just before the later one.
		nextIsMarked := i > 0 && marked[i-1]
		beforeSuspectedChange := suspect >= 0 && (i == suspect || i == suspect+1)
		beforeChange := marked[i] || nextIsMarked || beforeSuspectedChange
		hasLogsThatOwnLacks := e.archive.Audit && !own.Audit

		age := now.Sub(at)
		redundant := samePeriod(at, nextKept, age) && !beforeChange && !hasLogsThatOwnLacks
		remove := age > s.MaxAge || redundant
		plan.decisions = append(plan.decisions, decision{backup: e, remove: remove})
		if remove {
			continue
		}
		nextKept = at
		if marked[i] && e.archive.Subjects >= s.QuietBelow {
			until := at.Add(s.MaxAge).Format(time.RFC3339)
			reason := fmt.Sprintf("%s until %s: many people were changed or erased after it", e, until)
			plan.spared = append(plan.spared, reason)
		}
	}
	return plan
}

// applyThinning carries out a plan, and records the result in t.
func (s *Series) applyThinning(ctx context.Context, plan thinningPlan, own *backup.Archive, t *Thinned) {
	t.Daily = plan.daily
	t.Spared = append(t.Spared, plan.spared...)
	for _, d := range plan.decisions {
		if d.remove {
			s.removeOrKeep(ctx, d.backup, own, t)
		} else {
			t.keep(d.backup.archive, own)
		}
	}
}

// removeOrKeep deletes a backup. If it cannot, the backup still counts.
func (s *Series) removeOrKeep(ctx context.Context, e entry, own *backup.Archive, t *Thinned) {
	if refusal := s.refused[e.name]; refusal != nil {
		t.Undeleted = refusal
	} else if t.remove(ctx, e.Location) {
		return
	}
	s.refused[e.name] = t.Undeleted
	t.Unbounded = true
	t.keep(e.archive, own)
}

// samePeriod reports whether a and b are in the same hour, or the same day if age is over a day, so that one backup is
// enough for both. age is that of the earlier time. It reports false if age is at most an hour.
func samePeriod(a, b time.Time, age time.Duration) bool {
	period := time.Hour
	if age > day {
		period = day
	}
	return age > time.Hour && a.Truncate(period).Equal(b.Truncate(period))
}

// trustedTime returns the time from which ages count. That is usually now. A gap of days between backups may mean that
// the clock has jumped. For one day, ages then count from the start of the gap,
// so that the operator can correct the clock.
func trustedTime(now time.Time, older []entry) time.Time {
	i := slices.IndexFunc(older, func(e entry) bool { return now.Sub(e.archive.Completed()) > day })
	if i < 0 {
		return now
	}
	last := older[i].archive.Completed()
	var usualGap time.Duration
	if i+1 < len(older) { // a weekly timer always leaves such a gap
		usualGap = min(last.Sub(older[i+1].archive.Completed()), 7*day)
	}
	if now.Sub(last) > max(3*day, usualGap+day) {
		return last
	}
	return now
}

// replacedBy returns the backups that own supersedes, and those of other histories that may be deleted at the maximum
// age. Both lists have the newest first. It records the others in t. all is the folder's listing.
func (s *Series) replacedBy(
	ctx context.Context, own *backup.Archive, all []string, t *Thinned,
) (older, expiring []entry, _ error) {
	known := map[string]*backup.Archive{}
	for _, e := range s.skimmed {
		known[e.name] = e.archive
	}
	list, err := s.entriesOf(ctx, all, known, true, hasPeople)
	if err != nil {
		return nil, nil, err
	}
	s.skimmed = list
	t.Predecessor = predecessor(own, s.ofEarlierClusters(ctx, own, list, all))
	older, expiring = t.classify(own, list)
	return older, expiring, nil
}

// classify divides a folder's backups as [Series.replacedBy] describes. It does no I/O.
func (t *Thinned) classify(own *backup.Archive, list []entry) (older, expiring []entry) {
	inLine := lineOf(own, list)
	for _, e := range list {
		if e.fault != nil {
			t.Spared = append(t.Spared, e.fault.Error())
			t.Unreadable = e.fault
			t.markUnknown()
			continue
		}
		a := e.archive
		if a.Cluster != own.Cluster {
			t.Foreign++
			continue
		}
		if !inLine[a] { // log positions of two histories cannot be compared
			t.markUnknown()
		}
		sameHistory := inLine[a] && own.SameHistory(a)
		switch {
		case !sameHistory && !e.expires:
			t.Foreign++
			if inLine[a] {
				t.Earlier++
			} else {
				t.countDiverged(a)
			}
			t.keepIndefinitely(a, own)
		case e.name != e.usual:
			t.Spared = append(t.Spared, a.Name+": it was renamed")
			t.keepIndefinitely(a, own)
		case a.Completed().Sub(own.Completed()) > time.Hour:
			t.Spared = append(t.Spared, a.Name+": its time is in the future")
			t.keepIndefinitely(a, own)
		case !sameHistory:
			expiring = append(expiring, e)
		case supersedes(own, a):
			older = append(older, e)
		default: // own itself, or a newer backup
			t.keep(a, own)
		}
	}
	return older, expiring
}

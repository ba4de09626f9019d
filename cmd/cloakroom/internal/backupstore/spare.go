package backupstore

import (
	"context"
	"math"
	"slices"
	"time"

	"cloakroom/internal/backup"
)

const (
	// riseFactor is how much faster than before people must change, so that it is no longer steady traffic.
	riseFactor = 3
	// slowestChange is the longest time over which changes are added up. It is the default delay of an erasure.
	slowestChange = 7 * day
)

// point is one backup of a timeline.
type point struct {
	*backup.Archive
	at     time.Time
	total  uint64 // the changes since the first backup of the timeline
	marked bool   // it has a ".spared" file
}

// timeline is the backups of a folder, the oldest first.
// The manifests have all its data, so separate commands agree on it.
type timeline []point

// markChanges writes a ".spared" file for each backup after which many people changed, and reports which of
// older have one. suspect is the one of older after which a change has begun that is not large yet, or -1.
func (s *Series) markChanges(
	ctx context.Context, own *backup.Archive, older []entry, all []string,
) (marked []bool, suspect int) {
	var t timeline
	for _, e := range slices.Backward(older) {
		t = t.add(e.archive, slices.Contains(all, e.name+sparedSuffix))
	}
	t = t.add(own, false)
	// Half the maximum age leaves earlier backups to compare with.
	start := t.mark(min(slowestChange, s.MaxAge/2))
	for i, e := range older {
		marked = append(marked, t[len(older)-1-i].marked)
		if marked[i] && !slices.Contains(all, e.name+sparedSuffix) {
			// If this fails, as on a full disk, the next call finds the change again and writes the file then.
			_ = s.note(ctx, e.name+sparedSuffix,
				"Many people were changed or erased after this backup. This file keeps it until the maximum age.")
		}
	}
	return marked, slices.IndexFunc(older, func(e entry) bool { return start >= 0 && e.archive == t[start].Archive })
}

func (t timeline) add(a *backup.Archive, marked bool) timeline {
	p := point{Archive: a, at: a.Completed(), marked: marked}
	if n := len(t); n > 0 {
		p.total = t[n-1].total + a.ChangesSince(t[n-1].Archive)
	}
	return append(t, p)
}

// mark marks the backups from before a sudden large change, a reached budget, or a slow change of at most
// the length span. It returns the backup from before a slow change that is not large yet, or -1.
func (t timeline) mark(span time.Duration) int {
	last := len(t) - 1
	// Not only the last backup is checked, because Thin does not run after a manual backup or a killed command.
	for i := 1; i <= last; i++ {
		if t[last-1].at.Sub(t[i].at) > time.Hour/2 { // backups between the two may be deleted
			continue
		}
		suddenAndLarge := t.isLarge(i-1, i) && t.rise(max(i-2, 0), i-1, i) >= riseFactor
		if suddenAndLarge && i-1 >= t.firstFree() {
			t[i-1].marked = true
		}
		if len(t[i].Budgets) > len(t[i-1].Budgets) {
			window := time.Duration(slices.Max(t[i].Budgets)) * time.Second
			if start := t.onset(i, window+window/20, 0); start >= 0 { // people count for 5 % longer than the window
				t[start].marked = true
			}
		}
	}
	start := t.onset(last, span, riseFactor)
	if start >= 0 && t.isLarge(start, last) {
		t[start].marked = true
	}
	return start
}

// firstFree returns the first backup that may be marked. A long-running change must not fill the folder
// with marked backups, so the hour after a marked one is left out.
func (t timeline) firstFree() int {
	for m, p := range slices.Backward(t) {
		if p.marked {
			free := m + 1
			for free+1 < len(t) && t[free+1].at.Sub(p.at) < time.Hour {
				free++
			}
			return free
		}
	}
	return 0
}

// onset returns the backup after which the changes up to end most likely began, or -1.
// They must have begun within span, and at least minRise times as fast as in the day before.
func (t timeline) onset(end int, span time.Duration, minRise float64) int {
	best := -1
	bestScore := math.Inf(-1)
	dayBefore := 0
	for i := t.firstFree(); i < end; i++ {
		for t[i].at.Sub(t[dayBefore+1].at) >= day {
			dayBefore++
		}
		rise := t.rise(dayBefore, i, end)
		changesFollow := t[i+1].total != t[i].total
		withinSpan := t[end].at.Sub(t[i+1].at) <= span
		if t[i].Subjects == 0 || !changesFollow || !withinSpan || rise < minRise {
			continue
		}
		// This is the leading term of the likelihood ratio for a change in the rate of a Poisson process.
		if score := float64(t[end].total-t[i].total) * math.Log(max(rise, math.E)); score > bestScore {
			best = i
			bestScore = score
		}
	}
	return best
}

// rise returns how much faster people changed from b to c than from a to b.
// With nothing to compare, any change is a rise.
func (t timeline) rise(a, b, c int) float64 {
	rate := func(from, to int) float64 {
		// The lower bounds keep the result finite. No loop saves more than once a second.
		changes := max(t[to].total-t[from].total, 1)
		seconds := max(t[to].at.Sub(t[from].at).Seconds(), float64(to-from), 1)
		return float64(changes) / seconds
	}
	if t[a].total == t[b].total || t[b-1].Subjects == 0 {
		return max(rate(b, c)/rate(a, b), riseFactor)
	}
	return rate(b, c) / rate(a, b)
}

// isLarge reports whether the changes between two backups concern a hundredth of the people and at least 100,
// or else most of them.
func (t timeline) isLarge(from, to int) bool {
	people := t[from].Subjects
	return people > 0 && t[to].total-t[from].total >= max(people/100, min(100, people/2+1))
}

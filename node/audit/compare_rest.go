package audit

import (
	"cmp"
	"slices"
)

// span is a range of entries.
type span struct{ first, last uint64 }

// unnamed returns the entries up to each stored head that are not proven, and that the report does not name yet. It
// needs no verdict on why they are absent, so no mistake in one can hide them. runs has the first entry that each head
// has proven.
func (want Expected) unnamed(r Report, logs []extent, runs map[Head]uint64) (rest []Range) {
	named := namedIn(r)
	outlines := make([]*outline, len(want.Anchors))
	for i, h := range want.Anchors {
		outlines[i] = want.confirmedOutline(h.Head)
		known := slices.Clone(named)
		// A later process may have used the same numbers again, so only the runs of the heads up to this one count.
		for j, earlier := range want.Anchors[:i+1] {
			first, proves := runs[earlier.Head]
			if proves && (mayBeOneChain(outlines[i], outlines[j]) || inOneLog(logs, earlier.Head, h.Head)) {
				known = append(known, span{first, earlier.Head.Seq})
			}
		}
		for _, s := range outside(known, h.Head.Seq) {
			named = append(named, s)
			rest = append(rest, Range{First: s.first, Last: s.last, Reason: ReasonLost})
		}
	}
	return rest
}

// namedIn returns the entries that a report names as unproven, trimmed or lost.
func namedIn(r Report) (named []span) {
	for _, entries := range r.Unproven {
		named = append(named, span{entries.First, entries.Last})
	}
	for _, l := range r.Unaccepted {
		named = append(named, span{l.First, l.Last})
	}
	for _, a := range r.Accepted {
		named = append(named, span{a.Loss.First, a.Loss.Last})
	}
	return named
}

// mayBeOneChain reports whether two outlines overlap in time, as they do if the files have outlived a restore. A
// nil outline is unknown.
func mayBeOneChain(a, b *outline) bool {
	return a == nil || b == nil || (!a.Seen.Before(b.Began) && !b.Seen.Before(a.Began))
}

// inOneLog reports whether an unbroken [extent] has both heads.
func inOneLog(logs []extent, a, b Head) bool {
	return slices.ContainsFunc(logs, func(log extent) bool {
		return !log.broken && slices.Contains(log.heads, a) && slices.Contains(log.heads, b)
	})
}

// outside returns the entries from 1 to last that are in none of the spans. It sorts spans.
func outside(spans []span, last uint64) (rest []span) {
	slices.SortFunc(spans, func(a, b span) int { return cmp.Compare(a.first, b.first) })
	var covered uint64
	for _, s := range spans {
		if covered < last && covered+1 < s.first {
			rest = append(rest, span{covered + 1, min(s.first-1, last)})
		}
		covered = max(covered, s.first-1, s.last)
	}
	if covered < last {
		rest = append(rest, span{covered + 1, last})
	}
	return rest
}

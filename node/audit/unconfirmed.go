package audit

import (
	"cmp"
	"slices"
	"time"
)

// headDelay bounds the time between an entry and its report as a head.
const headDelay = time.Minute

// end returns the time of the last entry. If that entry records a [Loss], end adds up to headDelay, in which the node
// may still have reported a head. It does not add the whole loss: a dead node's log may return from the backups so late
// that the loss overlaps the log of the next node with that name.
func (e *extent) end() time.Time {
	if e.lost {
		return e.to.Add(min(e.loss.To.Sub(e.to), headDelay))
	}
	return e.to
}

// unconfirmedOutline infers which [extent] should have an absent [Head], when no [outline] of the directory says so. It
// goes by the time of the head's report, and by how each extent ends. It returns a stand-in outline and at most one
// extent, for [outline.explain]. The outline has reaches set if the extent cannot have ended before the head, so that
// an earlier end counts as an edit. No extent means that the head's whole log is missing.
func unconfirmedOutline(logs []extent, h Anchor) (*outline, []extent) {
	seq := h.Head.Seq
	if len(logs) == 1 && seq < logs[0].first {
		// The head was trimmed from the only log.
		return &outline{}, logs
	}
	for _, log := range logs {
		if log.lost && log.loss.Covers(seq, h.At) {
			if h.Required {
				return &outline{reaches: seq}, []extent{log}
			}
			return &outline{}, []extent{log}
		}
	}

	log, next := around(logs, h.At)
	afterEnd := h.At.After(log.end())
	endIsKnown := log.first == 0 || log.lost || log.atHead
	ofThisLog := log.first > 0 && (!log.closed || !afterEnd)
	ofNextLog := afterEnd && endIsKnown
	numberIsTaken := log.first <= seq && seq <= log.last
	justAfterEnd := h.At.Sub(log.end()) < headDelay
	switch {
	case ofNextLog && seq < next.first:
		// The head was trimmed from the start of the next log.
		return &outline{}, []extent{next}
	case ofThisLog && !log.copied, h.At.Before(log.end()), numberIsTaken && !endIsKnown && justAfterEnd:
		// The log is no copy, or went on after the report, or has another entry with that number.
		return &outline{reaches: seq}, []extent{log}
	case log.inHole(seq), ofThisLog && !log.has(seq):
		// The head is in a missing file, or outside what was copied.
		return &outline{}, []extent{log}
	}
	return &outline{}, nil
}

// around returns the last [extent] that began by that time, and the next one. Either may be the zero value.
func around(logs []extent, at time.Time) (log, next extent) {
	byStart := func(a, b extent) int { return cmp.Or(a.from.Compare(b.from), cmp.Compare(a.last, b.last)) }
	for _, e := range slices.SortedFunc(slices.Values(logs), byStart) {
		if e.from.After(at) {
			return log, e
		}
		log = e
	}
	return log, extent{}
}

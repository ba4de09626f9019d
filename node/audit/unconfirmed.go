package audit

import (
	"cmp"
	"slices"
	"time"
)

// headDelay bounds the time between an entry and its report as a head.
const headDelay = time.Minute

// end returns when the chain ended. After a loss, that includes the time in which the last entry may have been
// reported. It is not the end of the loss, because a dead node's log may return long after the next node has started.
func (e *extent) end() time.Time {
	if e.lost {
		return e.to.Add(min(e.loss.To.Sub(e.to), headDelay))
	}
	return e.to
}

// unconfirmedRow translates the lines into a row for a head that has none, and returns the extent of that row, if any.
// The time of the head tells to which extent it belongs, and the extent's last line how that has ended.
func unconfirmedRow(logs []extent, h Anchor) (*row, []extent) {
	seq := h.Head.Seq
	if len(logs) == 1 && seq < logs[0].first {
		return &row{}, logs
	}
	for _, log := range logs {
		if log.lost && log.loss.Covers(seq, h.At) {
			if h.Required {
				return &row{reaches: seq}, []extent{log}
			}
			return &row{}, []extent{log}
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
		return &row{}, []extent{next}
	case ofThisLog && !log.copied, h.At.Before(log.end()), numberIsTaken && !endIsKnown && justAfterEnd:
		return &row{reaches: seq}, []extent{log}
	case log.inHole(seq), ofThisLog && !log.has(seq):
		return &row{}, []extent{log}
	}
	return &row{}, nil
}

// around returns the last chain that began by that time, and the next one. Either may be the zero value.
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

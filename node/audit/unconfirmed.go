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

// explainUnconfirmed explains an absent head without the help of a row. The time of the head tells to which extent
// it belongs, and the extent's last line how that has ended.
func explainUnconfirmed(logs []extent, h Anchor) (absence, extent) {
	seq := h.Head.Seq
	if len(logs) == 1 && seq < logs[0].first {
		return headTrimmed, logs[0]
	}
	for _, log := range logs {
		if log.lost && log.loss.Covers(seq, h.At) {
			return headLost, log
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
	case ofThisLog && seq < log.first, ofNextLog && seq < next.first:
		return headTrimmed, log
	case log.inHole(seq):
		return headMissing, log
	case ofThisLog && !log.copied, h.At.Before(log.end()):
		return headChanged, log
	case numberIsTaken && !endIsKnown && justAfterEnd:
		return headChanged, log
	case ofThisLog:
		return headMissing, log
	}
	return headMissing, extent{}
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

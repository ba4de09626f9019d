package audit

import (
	"cmp"
	"slices"
	"time"
)

// headDelay bounds the time between an entry and its report as a head.
const headDelay = time.Minute

// extent describes what a [Check] has read of one hash chain. Each node that has had a name has its own chain.
type extent struct {
	first, last uint64
	from, to    time.Time // the times of those two entries
	lastHead    uint64    // the latest entry that is a stored head
	holes       []hole
	copied      bool // see [Check.Folder]

	atHead bool // the last entry is a stored head
	closed bool // the last entry records a loss, or is an [ActionEnd]
	lost   bool // the last entry records a loss
	loss   Loss
}

// hole is a range of entries that are missing between two files.
type hole struct{ first, last uint64 }

// inHole reports whether an entry would be in a file that is missing.
func (e *extent) inHole(seq uint64) bool {
	return slices.ContainsFunc(e.holes, func(h hole) bool { return h.first <= seq && seq <= h.last })
}

// end returns when the chain ended. After a loss, that includes the time in which the last entry may have been
// reported. It is not the end of the loss, because a dead node's log may return long after the next node has started.
func (e *extent) end() time.Time {
	if e.lost {
		return e.to.Add(min(e.loss.To.Sub(e.to), headDelay))
	}
	return e.to
}

// absence is the reason why the files lack a stored head.
type absence int

const (
	headTrimmed absence = iota // it was deleted with the oldest files of its chain
	headLost                   // a restore did not find it
	headMissing                // its file is not there
	headChanged                // the files contradict it
)

// Judge is like [Check.Report], and also says why heads are absent.
func (c *Check) Judge(heads []Anchor) Report {
	r := c.Report()
	r.Absent = nil
	for _, h := range heads {
		if c.heads[h.Head] || slices.Contains(r.Absent, h.Head) {
			continue
		}
		switch c.whyAbsent(h, r.Lost) {
		case headTrimmed:
			continue
		case headLost:
		case headMissing:
			r.Missing = append(r.Missing, h.Head)
		case headChanged:
			r.Changed = append(r.Changed, h.Head)
		}
		r.Absent = append(r.Absent, h.Head)
	}
	return r
}

// whyAbsent explains a head that the files lack. The time of the head tells to which chain it belongs.
func (c *Check) whyAbsent(h Anchor, losses []Loss) absence {
	seq := h.Head.Seq
	if len(c.logs) == 1 && seq < c.logs[0].first {
		return headTrimmed
	}
	if slices.ContainsFunc(losses, func(l Loss) bool { return l.Covers(seq, h.At) }) {
		return headLost
	}

	log, next := c.around(h.At)
	afterEnd := h.At.After(log.end())
	endIsKnown := log.first == 0 || log.lost || log.atHead
	ofThisLog := log.first > 0 && (!log.closed || !afterEnd)
	ofNextLog := afterEnd && endIsKnown
	numberIsTaken := log.first <= seq && seq <= log.last
	justAfterEnd := h.At.Sub(log.end()) < headDelay
	switch {
	case ofThisLog && seq < log.first, ofNextLog && seq < next.first:
		return headTrimmed
	case log.inHole(seq):
		return headMissing
	case ofThisLog && !log.copied, h.At.Before(log.end()):
		return headChanged
	case numberIsTaken && !endIsKnown && justAfterEnd:
		return headChanged
	}
	return headMissing
}

// around returns the last chain that began by that time, and the next one. Either may be the zero value.
func (c *Check) around(at time.Time) (log, next extent) {
	byStart := func(a, b extent) int { return cmp.Or(a.from.Compare(b.from), cmp.Compare(a.last, b.last)) }
	for _, e := range slices.SortedFunc(slices.Values(c.logs), byStart) {
		if e.from.After(at) {
			return log, e
		}
		log = e
	}
	return log, extent{}
}

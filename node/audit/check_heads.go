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
	from, to    time.Time // after a loss, to includes the time in which the last entry may have been reported
	copied      bool      // see [Check.Folder]

	// The last entry is a stored head; records a loss; records a loss or is an [ActionEnd].
	atHead, lost, closed bool
}

// Judge is like [Check.Report], and also says why heads are absent. The time of a head tells to which chain it belongs.
func (c *Check) Judge(heads []Anchor) Report {
	r := c.Report()
	r.Absent = nil
	for _, h := range heads {
		seq := h.Head.Seq
		if c.heads[h.Head] || slices.Contains(r.Absent, h.Head) || len(c.logs) == 1 && seq < r.First {
			continue
		}
		log, next := c.around(h.At)
		switch ours := log.first > 0 && (!log.closed || !h.At.After(log.to)); {
		case slices.ContainsFunc(r.Lost, func(l Loss) bool { return l.Covers(seq, h.At) }):
		case ours && seq < log.first, seq < next.first && h.At.After(log.to) && (log.first == 0 || log.lost || log.atHead):
			continue // it was deleted with the oldest files of its chain
		case ours && !log.copied, seq >= log.first && seq <= log.last && !log.atHead && !log.lost && h.At.Sub(log.to) < headDelay, h.At.Before(log.to):
			r.Changed = append(r.Changed, h.Head)
		default:
			r.Missing = append(r.Missing, h.Head)
		}
		r.Absent = append(r.Absent, h.Head)
	}
	return r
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

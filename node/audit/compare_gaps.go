package audit

import (
	"time"

	"cloakroom/internal/sysapi"
)

// AfterAnchor is how long a node may have gone on serving after a report of its head, unless an outline says more.
const AfterAnchor = time.Minute

// gap describes entries that the files lack. Unlike a fault, it stays after a trim or an accepted loss.
type gap struct {
	why         absence
	when        Span   // To is before From if the clock went back
	first, last uint64 // last is 0 if it is unknown
	next        uint64 // with endUnknown: the entry with which the log starts again
	before      *Start // with headTrimmed: the entry after them, if it is the first of its [extent]
	confirmed   bool   // with headTrimmed: the directory knows that audit.keep has deleted them

	// firstUnproven, if it is below first, is where the entries begin that the gap leaves unproven.
	firstUnproven uint64
}

// absentHead is a stored head that the files lack.
type absentHead struct {
	Anchor
	why  absence
	when Span // in which entries may be absent with it

	logLine      uint64 // the first line of the extent that should have it, if any
	ofOtherChain bool   // the directory knows its hash chain, and the files have nothing of that
}

// includes reports whether an absent head is one of the gap's entries.
func (g gap) includes(h absentHead) bool {
	if g.why == headLost {
		loss := Loss{Seq: g.first, From: g.when.From, To: g.when.To}
		return h.why == headLost && !h.Required && loss.Covers(h.Head.Seq, h.At)
	}
	inTime := !h.At.Before(g.when.From) && h.At.Before(g.when.To.Add(headDelay))
	return !h.ofOtherChain && inTime && g.first <= h.Head.Seq && h.Head.Seq <= g.last
}

func (c *comparison) addGap(g gap) { c.report.gaps = append(c.report.gaps, g) }

// addAbsentHead records for queries that the files lack a head. log is the [extent] that should have it, if any.
func (c *comparison) addAbsentHead(h Anchor, why absence, log extent) {
	r := c.confirmedOutline(h.Head)
	ofOtherChain := r != nil && (log.first == 0 || len(c.logsOf(r)) == 0)
	absent := absentHead{Anchor: h, why: why, when: c.timeOfAbsence(h), logLine: log.line, ofOtherChain: ofOtherChain}
	c.report.absentHeads = append(c.report.absentHeads, absent)
	if why == headLost {
		c.addUnprovenEnd(log)
	}
}

// addUnprovenEnd adds a [gap] for the entries between the last head of an [extent] and its end, if there are any.
func (c *comparison) addUnprovenEnd(log extent) {
	first := log.firstUnproven(log.written.Seq)
	if first <= log.written.Seq {
		when := Span{c.provenUntil(log, log.written.Seq), later(log.to, log.loss.To)}
		c.addGap(gap{why: endUnproven, when: when, first: first, last: log.written.Seq})
	}
}

// began returns a time before which the hash chain of an [extent] has no entry, or the zero time.
func (c *comparison) began(log extent) time.Time {
	if outlines := c.outlinesOf(log); len(outlines) > 0 && outlines[0].FromStart {
		return outlines[0].Began
	}
	return time.Time{}
}

// provenUntil returns the time up to which an [extent] can be trusted, if its hash chain breaks after the entry seq.
// It goes by the directory's times, because those of unproven entries may be forged.
func (c *comparison) provenUntil(log extent, seq uint64) time.Time {
	reported := firstReport(c.Anchors, log.headUpTo(seq))
	if reported.IsZero() {
		return c.began(log)
	}
	return later(reported.Add(-headDelay), c.began(log))
}

// firstReport returns when an entry was first reported, or the zero time.
func firstReport(anchors []Anchor, head Head) (at time.Time) {
	for _, a := range anchors {
		if a.Head == head && (at.IsZero() || a.At.Before(at)) {
			at = a.At
		}
	}
	return at
}

// timeOfAbsence returns the time for which entries may be missing, given that the files lack the reported entry h. The
// span has no start unless the chain has ended and its [outline] knows when it began.
func (c *comparison) timeOfAbsence(h Anchor) Span {
	when := Span{To: h.At.Add(AfterAnchor)}
	r := c.confirmedOutline(h.Head)
	if r == nil || r.IsOpen() {
		return when
	}
	if r.FromStart {
		when.From = r.Began
	}
	if r.Seen.Equal(h.At) { // the node may have served after its last report
		when.To = r.Until
	}
	return when
}

// Unread returns the times for which entries of an ended hash chain may be absent, given the reported heads that no
// node has found. Pass no heads for a chain that has reported none and whose log no node has. Pass the zero chain if
// the directory has no record of it.
func Unread(chain sysapi.AuditChain, heads ...Anchor) (times []Span) {
	if len(heads) == 0 {
		return []Span{{To: chain.Until}} // its node may have served requests all the same
	}
	r := outline{AuditChain: chain}
	for _, h := range heads {
		r.heads = append(r.heads, h.Head)
	}
	c := comparison{Expected: Expected{outlines: []outline{r}}}
	for _, h := range heads {
		times = append(times, c.timeOfAbsence(h))
	}
	return times
}

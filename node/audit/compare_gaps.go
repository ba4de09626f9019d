package audit

import (
	"time"

	"cloakroom/internal/sysapi"
)

// AfterAnchor is how long a node may have gone on serving after a report of its head, unless a row says more.
const AfterAnchor = time.Minute

// gap describes entries that the files lack. Unlike a fault, it stays after a trim or an accepted loss.
type gap struct {
	why         absence
	when        Span   // To is before From if the clock went back
	first, last uint64 // last is 0 if it is unknown
	next        uint64 // with endUnknown: the entry with which the log starts again
}

// absentHead is a stored head that the files lack.
type absentHead struct {
	Anchor
	why  absence
	when Span // in which entries may be absent with it
}

// includes reports whether an absent head is one of the gap's entries.
func (g gap) includes(h absentHead) bool {
	if g.why == headLost {
		loss := Loss{Seq: g.first, From: g.when.From, To: g.when.To}
		return h.why == headLost && loss.Covers(h.Head.Seq, h.At)
	}
	inTime := !h.At.Before(g.when.From) && h.At.Before(g.when.To.Add(headDelay))
	return inTime && g.first <= h.Head.Seq && h.Head.Seq <= g.last
}

func (c *comparison) addGap(g gap) { c.report.gaps = append(c.report.gaps, g) }

// judgeStart adds a [gap] if entries may be absent between an [extent] and the one before it. For the first extent,
// before is the zero value.
func (c *comparison) judgeStart(before, log extent) {
	g := gap{first: before.last + 1, when: Span{before.to, log.from}}
	endIsKnown := before.atHead || before.lost
	switch {
	case log.first == g.first, log.first == 1 && endIsKnown:
		return
	case log.first > g.first:
		g.why = headTrimmed
		g.last = log.first - 1
	default:
		g.why = endUnknown
		g.next = log.first
	}
	c.addGap(g)
}

// judgeUnreported adds a [gap] for an ended hash chain of which the directory has no [Head] and the files no entry. Its
// node may have served requests all the same.
func (c *comparison) judgeUnreported(r *row) {
	if !r.IsOpen() && len(r.heads) == 0 && len(c.logsOf(r)) == 0 {
		c.addGap(gap{why: headMissing, first: 1, when: Span{To: r.Until}})
	}
}

// timeOfAbsence returns the time for which entries may be missing, given that the files lack the reported entry h. The
// span has no start unless the chain has ended and its [row] knows when it began.
func (c *comparison) timeOfAbsence(h Anchor) Span {
	when := Span{To: h.At.Add(AfterAnchor)}
	r := c.confirmedRow(h.Head)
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
	r := row{AuditChain: chain}
	for _, h := range heads {
		r.heads = append(r.heads, h.Head)
	}
	report := compare(Expected{Anchors: heads, rows: []row{r}}, nil, Report{})
	for _, g := range report.gaps {
		times = append(times, g.when)
	}
	for _, h := range report.absentHeads {
		times = append(times, h.when)
	}
	return times
}

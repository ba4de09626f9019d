package audit

import "slices"

// judgeStart reports the entries that may be absent before an [extent]. before is the extent that precedes it in the
// files, or the zero value. The numbers of the two have nothing to do with each other.
func (c *comparison) judgeStart(before, log extent) {
	endIsKnown := before.last == 0 || before.atHead || before.lost
	if !endIsKnown {
		c.addGap(gap{why: endUnknown, first: before.last + 1, next: log.first, when: Span{before.to, log.from}})
	}
	if log.first == 1 || slices.ContainsFunc(c.logs, func(other extent) bool { return other.leadsTo(log) }) {
		return
	}
	when := Span{c.began(log), log.beganBy}
	if when.From.IsZero() {
		when.From = before.to
	}
	known := len(c.report.gaps)
	c.listTrim(log, 1, log.first-1, log.line, when)
	for i := known; i < len(c.report.gaps) && log.firstLine != nil; i++ {
		c.report.gaps[i].before = &Start{log.start, log.firstLine}
	}
}

// firstKept returns the number of the oldest entry that the chain of an [extent] must still have, or 0 without an
// [outline]. Earlier entries may have been trimmed.
func (c *comparison) firstKept(log extent) (first uint64) {
	for _, r := range c.outlinesOf(log) {
		first = max(first, r.First)
	}
	return first
}

// listTrim names the entries from first to last, which are gone from before the entry in that line of an [extent]. It
// also adds gaps for them, as far as the directory confirms the trim and for the rest.
func (c *comparison) listTrim(log extent, first, last, line uint64, when Span) {
	kept := max(c.firstKept(log), first)
	if kept > first {
		end := min(last, kept-1)
		c.listRange(Range{First: first, Last: end, Reason: ReasonTrimmed, Line: line})
		c.addGap(gap{why: headTrimmed, confirmed: true, when: when, first: first, last: end})
	}
	if kept <= last {
		c.listRange(Range{First: kept, Last: last, Reason: ReasonUnconfirmedTrim, Line: line})
		c.addGap(gap{why: headTrimmed, when: when, first: kept, last: last})
	}
}

func (c *comparison) listRange(r Range) { c.report.Unproven = append(c.report.Unproven, r) }

// followsHeadOf reports whether a head was reported after one that an [extent] has. It then cannot be among the entries
// before that extent, whatever its number: the node has run on other files meanwhile.
func (c *comparison) followsHeadOf(log extent, head Head) bool {
	earlier := c.reported[:max(0, slices.Index(c.reported, head))]
	return slices.ContainsFunc(earlier, func(h Head) bool { return h.Seq > head.Seq && slices.Contains(log.heads, h) })
}

// judgeKept checks that the first entry that audit.keep has left is unchanged, unless it is gone too.
func (c *comparison) judgeKept(r *outline) {
	found := slices.ContainsFunc(c.logs, func(log extent) bool { return slices.Contains(log.kept, r.kept) })
	if r.kept.Seq == 0 || found {
		return
	}
	if slices.ContainsFunc(c.logsOf(r), func(log extent) bool { return log.has(r.kept.Seq) }) {
		c.report.Changed = appendNew(c.report.Changed, r.kept)
		c.report.Absent = appendNew(c.report.Absent, r.kept)
	}
}

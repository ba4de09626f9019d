package audit

import (
	"fmt"
	"slices"
	"time"
)

const moreGaps = "the log has more gaps than these"

func (s *Search) log() *extent { return &s.logs[len(s.logs)-1] }

// recordEntry adds the next entry to the current [extent]. A skipped number makes a [hole], unless another hash chain
// has begun. That, or a number that goes back, begins a new extent.
func (s *Search) recordEntry(head Head, at time.Time) {
	if len(s.logs) > 0 && !s.log().lost && head.Seq == s.log().last+1 {
		s.dateFirstEntry(at)
		s.extendTo(head, at)
		return
	}
	if s.chainHasEnded(at) || head.Seq <= s.log().last {
		s.beginLog(head, at)
		return
	}
	if s.countBreak() {
		s.log().holes = append(s.log().holes, hole{
			before:       s.log().written,
			after:        head,
			endedBy:      at,
			betweenFiles: slices.ContainsFunc(s.list, func(v logFile) bool { return v.first == head }),
		})
	}
	s.extendTo(head, at)
	s.dateFirstEntry(firstReport(s.Anchors, head))
}

// beginLog begins an [extent] with that entry.
func (s *Search) beginLog(head Head, at time.Time) {
	if s.countBreak() {
		s.logs = append(s.logs, extent{first: head.Seq, start: head, from: at, beganBy: at, copied: s.copied})
	}
	s.extendTo(head, at)
	s.dateFirstEntry(firstReport(s.Anchors, head))
}

// recordLine keeps the line of the last entry, if that is the first of its [extent].
func (s *Search) recordLine(covered []byte) {
	if log := s.log(); log.last == log.first && log.firstLine == nil {
		log.firstLine = slices.Clone(covered)
	}
}

// countBreak reports whether there is room for another extent or hole.
func (s *Search) countBreak() bool {
	if s.breaks == maxHoles {
		s.gap(moreGaps)
		return false
	}
	s.breaks++
	return true
}

// chainHasEnded reports whether an entry of that time cannot belong to the current [extent].
func (s *Search) chainHasEnded(at time.Time) bool {
	if len(s.logs) == 0 || s.log().lost {
		return true
	}
	beganBetween := func(r outline) bool { return r.FromStart && r.Began.After(s.log().to) && !r.Began.After(at) }
	return slices.ContainsFunc(s.Expected.outlines, beganBetween)
}

// dateFirstEntry notes that the last entry was written by that time, if it is the first of its [extent] or the first
// after a [hole]. No hash covers such an entry, so its own time may be forged.
func (s *Search) dateFirstEntry(by time.Time) {
	log := s.log()
	if log.last == log.first {
		log.beganBy = later(log.beganBy, by)
	}
	if n := len(log.holes); n > 0 && log.last == log.holes[n-1].after.Seq {
		log.holes[n-1].endedBy = later(log.holes[n-1].endedBy, by)
	}
}

// extendTo makes an entry the end of the current extent, and the head of the hash chain.
func (s *Search) extendTo(head Head, at time.Time) {
	s.chain.head = head
	s.last = at
	log := s.log()
	log.last = head.Seq
	log.to = at
	log.written = head
	log.atHead = s.isAnchor(head)
}

// recordHead notes that the current extent has one of the anchors.
func (s *Search) recordHead(head Head) {
	log := s.log()
	log.heads = appendNew(log.heads, head)
	log.lastHead = max(log.lastHead, head.Seq)
	s.found = append(s.found, Anchor{Head: head, At: firstReport(s.Anchors, head)})
	s.dropAnchors(func(a Anchor) bool { return a.Head == head })
}

// recordLoss notes that the last line of the current extent records a loss.
func (s *Search) recordLoss(loss Loss) {
	log := s.log()
	log.loss = loss
	log.lost = true
	log.closed = true
	log.written = Head{Seq: loss.Seq - 1} // only the acceptance of a loss needs the hash
}

// reportGaps compares the extents with the anchors, and reports the gaps that concern the span.
func (s *Search) reportGaps() {
	want := s.Expected
	want.Anchors = slices.Concat(s.found, s.Anchors)
	report := compare(want, s.logs, Report{})
	s.Lost = slices.Concat(report.Lost, s.Lost)
	absent := report.absentHeads
	for _, g := range report.gaps {
		// The caller gets every loss in s.Lost, to join those of all logs.
		if g.why != headLost && s.Overlaps(g.when.From, g.when.To) {
			s.recordGap(g)
		}
		absent = slices.DeleteFunc(absent, g.includes) // they would repeat this gap
	}
	for _, log := range s.logs {
		if log.endIsLinked() && !log.lost {
			s.Ends = append(s.Ends, log.written)
		}
	}
	s.Anchors = nil
	for _, h := range absent {
		s.Anchors = append(s.Anchors, h.Anchor)
	}
}

func (s *Search) recordGap(g gap) {
	text := g.String()
	s.gap("%s", text)
	if g.before != nil && slices.Contains(s.Gaps, text) {
		s.GapsBefore[text] = *g.before
	}
	if g.when.To.Before(g.when.From) || !slices.Contains(s.Gaps, text) {
		return // the clock went back, or there are too many gaps
	}
	s.GapEnds[text] = g.when.To
}

func (g gap) String() string {
	entries := fmt.Sprintf("entries %d to %d, before %s,", g.first, g.last, formatTime(g.when.To))
	switch {
	case g.why == endUnknown:
		return fmt.Sprintf("the log starts again with entry %d at %s, so entries after %s may be missing",
			g.next, formatTime(g.when.To), formatTime(g.when.From))
	case g.why == endUnproven:
		return entries + " may have been changed, because the later entry that would prove them is lost"
	case g.confirmed:
		return entries + " are missing, because audit.keep has deleted them"
	case 0 < g.firstUnproven && g.firstUnproven < g.first:
		return fmt.Sprintf("%s are missing, so the earlier ones from entry %d on may have been changed",
			entries, g.firstUnproven)
	}
	return entries + " are missing"
}

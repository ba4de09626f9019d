package audit

import (
	"fmt"
	"slices"
	"time"
)

const moreGaps = "the log has more gaps than these"

func (s *Search) log() *extent { return &s.logs[len(s.logs)-1] }

// recordEntry adds the next entry to the current [extent]. A skipped number makes a [hole]. A number that goes back, or
// any entry after a recorded [Loss], begins a new extent.
func (s *Search) recordEntry(head Head, at time.Time) {
	open := len(s.logs) > 0 && !s.log().lost
	if open && head.Seq == s.log().last+1 {
		s.extendTo(head, at)
		return
	}
	switch {
	case s.breaks == maxHoles:
		s.gap(moreGaps)
	case open && head.Seq > s.log().last:
		s.breaks++
		s.log().holes = append(s.log().holes, hole{
			before:       s.log().written,
			after:        head,
			when:         Span{s.log().to, at},
			betweenFiles: slices.ContainsFunc(s.list, func(v logFile) bool { return v.first == head }),
		})
	default:
		s.breaks++
		s.logs = append(s.logs, extent{first: head.Seq, from: at, copied: s.copied})
	}
	s.extendTo(head, at)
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
	report := compare(Expected{Anchors: s.Anchors}, s.logs, Report{})
	s.Lost = slices.Concat(report.Lost, s.Lost)
	absent := report.absentHeads
	for _, g := range report.gaps {
		if g.why != headLost { // the caller gets every loss in s.Lost, to join those of all logs
			if !s.Overlaps(g.when.From, g.when.To) {
				continue
			}
			s.recordGap(g)
		}
		absent = slices.DeleteFunc(absent, g.includes) // they would repeat this gap
	}
	s.Anchors = nil
	for _, h := range absent {
		s.Anchors = append(s.Anchors, h.Anchor)
	}
}

func (s *Search) recordGap(g gap) {
	text := fmt.Sprintf("entries %d to %d, before %s, are missing", g.first, g.last, formatTime(g.when.To))
	if g.why == endUnknown {
		text = fmt.Sprintf("the log starts again with entry %d at %s, so entries after %s may be missing",
			g.next, formatTime(g.when.To), formatTime(g.when.From))
	}
	s.gap("%s", text)
	if g.when.To.Before(g.when.From) || !slices.Contains(s.Gaps, text) {
		return // the clock went back, or there are too many gaps
	}
	s.GapEnds[text] = g.when.To
}

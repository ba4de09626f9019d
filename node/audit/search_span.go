package audit

import (
	"slices"
	"time"
)

// filesInSpan returns the files list[start:end] that the search must read.
func (s *Search) filesInSpan(list []logFile) (start, end int) {
	// After a wrong clock, a file may hold entries of any time.
	inFuture := !s.Now.IsZero() && len(list) > 0 && !list[len(list)-1].at.Before(s.Now.Add(time.Hour))
	if inFuture || !slices.IsSortedFunc(list, byTime) {
		return 0, len(list)
	}
	// The time of a file's first entry may be forged if a hole precedes it, so the start goes by the second.
	for i, v := range list {
		if !v.secondAt.IsZero() && later(v.at, v.secondAt).Add(time.Hour).Before(s.From) {
			start = i
		}
	}
	// A hole leaves the entries before it unproven, so the search reads on to those that the directory knows.
	lastBreak := s.Expected.lastBreak()
	for end = start; end < len(list); end++ {
		afterSpan := !s.To.IsZero() && list[end].at.After(s.To.Add(time.Hour))
		if afterSpan && list[end].first.Seq >= lastBreak {
			break
		}
	}
	return start, end
}

// dropAnchorsIn removes the anchors that belong into a skipped file. One that was reported after the file had ended
// is of another hash chain, or shows that the file's times are forged.
func (s *Search) dropAnchorsIn(skipped, next *logFile) {
	s.dropAnchors(func(a Anchor) bool {
		inTime := a.At.Before(next.at.Add(headDelay))
		return inTime && skipped.first.Seq <= a.Head.Seq && a.Head.Seq < next.first.Seq
	})
}

// dropAnchorsFrom removes the anchors that belong into the first file after the span, into later ones, or into a later
// hash chain.
func (s *Search) dropAnchorsFrom(next *logFile) {
	s.dropAnchors(func(a Anchor) bool {
		r := s.Expected.confirmedOutline(a.Head)
		passedOver := r != nil && r.Began.Before(next.at) && a.Head.Seq < next.first.Seq
		return !passedOver && !a.At.Before(next.at.Truncate(time.Second))
	})
}

// lastBreak returns the highest number of an entry that may follow a hole in a log that passes a check.
func (want Expected) lastBreak() (seq uint64) {
	for _, r := range want.outlines {
		seq = max(seq, r.First)
	}
	for _, a := range want.accepted {
		seq = max(seq, a.Loss.Last+1)
	}
	return seq
}

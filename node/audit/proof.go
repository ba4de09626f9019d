package audit

import (
	"cmp"
	"slices"
)

// Range is a range of entries that are not proven. Entries between its ends may be absent from the files.
type Range struct {
	First, Last uint64
	Reason      Reason
	Line        uint64 // of its first entry in the files; for a trim, of the entry after it; 0 if there is none
}

// Reason says why the entries of a [Range] are not proven.
type Reason string

// The reasons for entries that the files have.
const (
	ReasonFirst       Reason = "first"        // its hash needs the entry before it, which is gone
	ReasonBreak       Reason = "break"        // the hash chain breaks before the next head
	ReasonBeforeStart Reason = "before-start" // a node found them at its start, and had not reported them before
	ReasonSaved       Reason = "saved"        // they lead to the last saved entry, but to no head
	ReasonNoHead      Reason = "no-head"      // no head follows them
)

// The reasons for entries that the files lack.
const (
	ReasonTrimmed         Reason = "trimmed"          // the directory knows that audit.keep has deleted them
	ReasonUnconfirmedTrim Reason = "unconfirmed-trim" // they were the oldest, and the directory knows of no trim
	ReasonLost            Reason = "lost"             // the cluster knows of them, and they are gone for another reason
)

// proof sorts the entries of a [Check] into proven ones and a list of the others.
//
// A run is a sequence of entries that follow each other in the hash chain, and that one process has written. A head
// proves the run that ends with it, and nothing else.
type proof struct {
	proven []countedRange
	log    int             // the index of the current [extent]
	runs   map[Head]uint64 // the first entry that each head has proven
	ranges []countedRange  // the entries that are not proven so far, in the order of their lines
	run    int             // ranges[run:] are the current run
	joins  bool            // nothing but ranges[run-1] stands between the current run and earlier entries of its log
}

type countedRange struct {
	Range
	entries uint64
	log     int // the index of its [extent]
}

// isOpenEndOf reports whether the range is in that extent, and a later head could still prove it.
func (r countedRange) isOpenEndOf(log int) bool { return r.log == log && r.Reason == ReasonNoHead }

// resume begins a run with the open end of an earlier extent, which the current one continues.
func (p *proof) resume(log int) {
	at := slices.IndexFunc(p.ranges, func(r countedRange) bool { return r.isOpenEndOf(log) })
	if at < 0 {
		return
	}
	end := p.ranges[at]
	p.ranges = slices.Delete(p.ranges, at, at+1)
	p.ranges = slices.Insert(p.ranges, p.run-1, end)
	p.run--
}

// add appends an entry to the current run.
func (p *proof) add(seq, line uint64) {
	if !p.hasRun() || !p.ranges[len(p.ranges)-1].isOpenEndOf(p.log) {
		next := Range{First: seq, Reason: ReasonNoHead, Line: line}
		p.ranges = append(p.ranges, countedRange{Range: next, log: p.log})
	}
	last := &p.ranges[len(p.ranges)-1]
	last.First = min(last.First, seq)
	last.Last = max(last.Last, seq)
	last.entries++
}

func (p *proof) hasRun() bool { return len(p.ranges) > p.run }

// prove counts the current run, which ends with that head, as proven.
func (p *proof) prove(head Head) {
	if !p.hasRun() {
		return
	}
	first := p.ranges[p.run].First
	p.runs[head] = min(first, cmp.Or(p.runs[head], first)) // two folders may have the same log
	p.proven = append(p.proven, p.ranges[p.run:]...)
	p.ranges = p.ranges[:p.run]
	p.joins = false
}

// markSaved notes that the current run, so far, leads to an entry from the backups. A head may still prove it.
func (p *proof) markSaved() {
	for i := p.run; i < len(p.ranges); i++ {
		p.ranges[i].Reason = ReasonSaved
	}
}

// endRun ends the current run without a head, for that reason.
func (p *proof) endRun(why Reason) {
	run := p.ranges[p.run:]
	p.ranges = p.ranges[:p.run]
	for _, r := range run {
		if r.Reason == ReasonNoHead {
			r.Reason = why
		}
		p.keep(r)
	}
	p.run = len(p.ranges)
}

// keep appends a range, or joins it to the one before. So a file of garbage gives one range, and not one for each line.
func (p *proof) keep(r countedRange) {
	joins := p.joins && p.ranges[len(p.ranges)-1].Reason == r.Reason && p.ranges[len(p.ranges)-1].log == r.log
	p.joins = true
	if !joins {
		p.ranges = append(p.ranges, r)
		return
	}
	last := &p.ranges[len(p.ranges)-1]
	last.First = min(last.First, r.First)
	last.Last = max(last.Last, r.Last)
	last.entries += r.entries
}

// endLog ends the current run, because the next entry belongs to another log.
func (p *proof) endLog() {
	p.endRun(ReasonNoHead)
	p.joins = false
}

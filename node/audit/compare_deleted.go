package audit

import (
	"fmt"
	"slices"
	"time"
)

// MinRetention is how long an entry must stay in the files, unless audit.keep deletes it. Nothing tells logrotate from
// somebody who hides a read, so only the age of the deleted entries can.
const MinRetention = 30 * 24 * time.Hour

// judgeDeleted adds a fault if the entries before an [extent] are gone without a confirmed trim, and one of them may be
// younger than [MinRetention]. Call it after compare, whose absent heads it uses.
func (c *comparison) judgeDeleted(log extent, now time.Time) {
	outlines := c.outlinesOf(log)
	newest := later(log.from, log.secondAt) // no hash covers the time of the first entry
	newest = later(newest, firstReport(c.Anchors, log.start))
	for _, h := range c.report.absentHeads {
		r := c.confirmedOutline(h.Head)
		if r != nil && h.why == headTrimmed && h.logLine == log.line {
			outlines = append(outlines, r)
			newest = later(newest, h.At)
		}
	}

	var kept uint64
	recorded := false // a trim of those entries would be in the directory
	for _, r := range outlines {
		kept = max(kept, r.First, 1)
		recorded = recorded || r.FromStart || newest.After(r.Began)
	}
	if !recorded || kept >= log.first || now.Sub(newest) >= MinRetention {
		return
	}
	if slices.ContainsFunc(c.logs, func(other extent) bool { return c.precedes(other, log) }) {
		return // that extent is judged in its turn
	}
	gone := lossAfter(Head{Seq: kept - 1}, log.first-1, log.start)
	whole := gone
	whole.Last = log.first
	if !c.listLoss(gone, whole) {
		c.report.addFault(FaultDeleted, log.line, fmt.Sprint(gone, " are missing before it, and no trim is recorded"))
	}
}

// precedes reports whether the extent other has the entries just before log. Anybody can invent a copy with the right
// numbers, so a hash must tie the two together.
func (c *comparison) precedes(other, log extent) bool {
	if other.first >= log.first || !other.endIsLinked() {
		return false
	}
	isOutlineOfLog := func(r *outline) bool { return slices.Contains(c.outlinesOf(log), r) }
	provenByHead := other.lastHead >= log.first-1 && slices.ContainsFunc(c.outlinesOf(other), isOutlineOfLog)
	return provenByHead || other.leadsTo(log)
}

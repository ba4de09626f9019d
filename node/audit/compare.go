package audit

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"cloakroom/internal/sysapi"
)

// absence is the reason why the files lack a stored head, or another entry.
type absence int

const (
	headTrimmed absence = iota // it was deleted with the oldest files of its chain
	headLost                   // the backups did not have it
	headMissing                // its file is not there
	headChanged                // the files contradict it
	endUnknown                 // it may never have existed: nothing shows where its chain has ended
)

// Compare returns the verdict on the files that were read.
func (c *Check) Compare(want Expected) Report {
	read := c.report
	read.Last = c.chain.head
	return compare(want, c.logs, read)
}

// Judge is [Check.Compare] for heads without rows.
func (c *Check) Judge(heads []Anchor) Report { return c.Compare(Expected{Anchors: heads}) }

// comparison is the state of one call of compare.
type comparison struct {
	Expected
	logs   []extent
	report Report
}

// compare decides why entries are absent, and adds that to the report on the lines. It changes no argument.
func compare(want Expected, logs []extent, read Report) Report {
	c := comparison{Expected: want, logs: logs, report: read}
	c.report.Faults = slices.Clone(read.Faults)
	var before extent
	for _, log := range logs {
		c.judgeStart(before, log)
		c.judgeHoles(log)
		c.judgeEnd(log)
		before = log
	}
	for i := range c.rows {
		c.judgeSplit(&c.rows[i])
		c.judgeUnreported(&c.rows[i])
	}
	for _, h := range want.Anchors {
		c.judgeHead(h)
	}
	slices.SortStableFunc(c.report.Faults, func(a, b Fault) int { return cmp.Compare(a.Line, b.Line) })
	return c.report
}

// rowsOf returns the rows of an extent. It has several if its files have outlived a removal or a restore.
func (c *comparison) rowsOf(log extent) []*row {
	var byHead, byTime []*row
	for i := range c.rows {
		r := &c.rows[i]
		if slices.ContainsFunc(log.heads, func(h Head) bool { return slices.Contains(r.heads, h) }) {
			byHead = append(byHead, r)
		}
		if !log.to.Before(r.Began) && !log.from.Truncate(time.Millisecond).After(r.Seen) {
			byTime = []*row{r}
		}
	}
	if len(byHead) > 0 {
		return byHead
	}
	return byTime
}

// logsOf returns the extents of a row. The first is the one that goes furthest.
func (c *comparison) logsOf(r *row) (logs []extent) {
	for _, log := range c.logs {
		if slices.Contains(c.rowsOf(log), r) {
			logs = append(logs, log)
		}
	}
	slices.SortStableFunc(logs, func(a, b extent) int {
		return cmp.Or(cmp.Compare(b.lastHead, a.lastHead), cmp.Compare(b.last, a.last), cmp.Compare(a.first, b.first))
	})
	return logs
}

// firstKept returns the number below which no entry of an extent's chain must exist.
func (c *comparison) firstKept(log extent) (first uint64) {
	for _, r := range c.rowsOf(log) {
		first = max(first, r.First)
	}
	return first
}

// listLoss adds a loss to the report, and reports whether somebody has accepted it.
func (c *comparison) listLoss(loss sysapi.AuditLoss) (accepted bool) {
	for _, a := range c.accepted {
		if a.Loss == loss {
			c.report.Accepted = appendNew(c.report.Accepted, a)
			return true
		}
	}
	c.report.Unaccepted = appendNew(c.report.Unaccepted, loss)
	return false
}

func appendNew[T comparable](list []T, item T) []T {
	if slices.Contains(list, item) {
		return list
	}
	return append(list, item)
}

func (c *comparison) explainHole(log extent, h hole) absence {
	switch {
	case h.after.Seq <= c.firstKept(log):
		return headTrimmed
	case h.betweenFiles:
		return headMissing
	}
	return headChanged
}

// judgeHoles reports each hole of an extent as a gap, and as a fault unless it is a trim or an accepted loss.
func (c *comparison) judgeHoles(log extent) {
	for _, h := range log.holes {
		why := c.explainHole(log, h)
		c.addGap(gap{why: why, when: h.when, first: h.before.Seq + 1, last: h.after.Seq - 1})
		switch {
		case why == headTrimmed:
			c.report.Trimmed = append(slices.Clip(c.report.Trimmed), h.after.Seq)
		case why == headChanged:
			c.report.addFault(h.line, fmt.Sprint(h.loss(), " are missing before it, or were changed"))
		case !c.listLoss(h.loss()):
			c.report.Between++
			c.report.addFault(h.line, fmt.Sprint(h.loss(), " are missing before it, between two files"))
		}
	}
}

// judgeEnd reports the loss with which an extent ends, and an end that is neither proven nor accepted.
func (c *comparison) judgeEnd(log extent) {
	if log.lost {
		c.report.Lost = appendNew(c.report.Lost, log.loss)
		c.addGap(gap{why: headLost, when: Span{log.loss.From, log.loss.To}, first: log.loss.Seq})
	}
	if log.unproven.Line > 0 && !c.listLoss(lossAfter(log.written, 0, Head{})) {
		c.report.Unknown++
		c.report.addFault(log.unproven.Line, log.unproven.Text)
	}
}

// judgeSplit reports a chain whose beginning pretends to be the log of an earlier node.
// A beginning in another folder is a copy, whose original has been trimmed since.
func (c *comparison) judgeSplit(r *row) {
	logs := c.logsOf(r)
	if len(logs) < 2 {
		return
	}
	rest := logs[0]
	outlivedRow := !r.IsOpen() && len(c.rowsOf(rest)) > 1
	if outlivedRow || rest.first <= r.First {
		return
	}
	for _, part := range logs[1:] {
		trueCopy := part.folder != rest.folder && !slices.ContainsFunc(r.heads, part.contradicts)
		leftByDrain := r.Copied && part.closed && part.atHead
		provenOverlap := part.lastHead >= rest.first
		if part.first < rest.first && !trueCopy && !leftByDrain && !provenOverlap {
			c.report.addFault(rest.line, "the log was split before this entry: the cluster knows both parts as one log")
			return
		}
	}
}

// judgeHead adds a stored head that the files lack to the report, with the reason for its absence.
func (c *comparison) judgeHead(h Anchor) {
	found := slices.ContainsFunc(c.logs, func(log extent) bool { return slices.Contains(log.heads, h.Head) })
	if found {
		return
	}
	r, logs := c.rowOfHead(h)
	why, log := r.explain(logs, h.Head.Seq)
	if h.Head.Seq < c.firstKept(log) && !log.has(h.Head.Seq) {
		why = headTrimmed
	}
	c.report.absentHeads = append(c.report.absentHeads, absentHead{h, why, c.timeOfAbsence(h)})
	switch {
	case why == headTrimmed, slices.Contains(c.report.Absent, h.Head):
		return
	case why == headChanged:
		c.report.Changed = append(c.report.Changed, h.Head)
	case c.listLoss(log.lossOf(h.Head)):
		return
	case why == headMissing:
		c.report.Missing = append(c.report.Missing, h.Head)
	}
	c.report.Absent = append(c.report.Absent, h.Head)
}

// confirmedRow returns the row that the directory has for a head, or nil.
func (c *comparison) confirmedRow(head Head) *row {
	at := slices.IndexFunc(c.rows, func(r row) bool { return slices.Contains(r.heads, head) })
	if at < 0 {
		return nil
	}
	return &c.rows[at]
}

// rowOfHead returns the row of a head, and its extents. The first is the one that goes furthest.
func (c *comparison) rowOfHead(h Anchor) (*row, []extent) {
	r := c.confirmedRow(h.Head)
	if r == nil {
		return unconfirmedRow(c.logs, h)
	}
	if logs := c.logsOf(r); len(logs) > 0 {
		return r, c.withRunningLog(r, logs)
	}
	wholeCluster := slices.ContainsFunc(c.logs, func(log extent) bool { return log.folder > 0 })
	if wholeCluster && !r.IsOpen() {
		for _, log := range c.logs {
			savedBeforeRow := log.lost && len(c.rowsOf(log)) == 0 && r.Saved == 0
			if savedBeforeRow && log.loss.Covers(h.Head.Seq, h.At) {
				return r, []extent{log}
			}
		}
		return r, nil
	}
	return unconfirmedRow(c.logs, h) // all that the row knows was trimmed, or its files were not named
}

// withRunningLog puts a node's own files before the copies that they follow. After a trim, they may have no head.
func (c *comparison) withRunningLog(r *row, logs []extent) []extent {
	if !r.IsOpen() || !logs[0].copied {
		return logs
	}
	for _, own := range c.logs {
		if !own.copied && own.first > logs[0].last {
			return append([]extent{own}, logs...)
		}
	}
	return logs
}

// explain returns why a head is absent, and the extent that should have it, if there is one.
func (r *row) explain(logs []extent, seq uint64) (absence, extent) {
	if len(logs) == 0 {
		return headMissing, extent{}
	}
	for _, log := range logs {
		if log.has(seq) {
			return headChanged, log
		}
	}
	log := logs[0]
	switch {
	case seq < log.first:
		return headTrimmed, log
	case log.inHole(seq):
		return headMissing, log
	case r.IsOpen() && !log.copied, seq <= r.reaches:
		return headChanged, log
	case log.closed && seq <= r.Saved: // its last line denies entries that did come back
		return headChanged, log
	case log.lost:
		return headLost, log
	}
	return headMissing, log
}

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
	endUnproven                // it is there, but the head that would prove it was lost
	endUnknown                 // it may never have existed: nothing shows where its chain has ended
)

// Compare returns the verdict on the files that were read.
func (c *Check) Compare(want Expected) Report {
	read := c.report
	read.Last = c.chain.head
	c.countOnce(&read)
	judged := comparison{Expected: want, logs: c.logs, report: compare(want, c.logs, read)}
	for _, log := range c.logs {
		judged.judgeDeleted(log, time.Now())
	}
	r := judged.report
	r.AwaitsHead = judged.awaitsHead(c.proof.ranges)
	slices.SortStableFunc(r.Faults, func(a, b Fault) int { return cmp.Compare(a.Line, b.Line) })
	r.Unproven = append(r.Unproven, want.unnamed(r, c.logs, c.proof.runs)...)
	slices.SortStableFunc(r.Unproven, func(a, b Range) int {
		return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.First, b.First))
	})
	return r
}

// Judge is [Check.Compare] for a caller that has only the stored heads, and no [outline] for their hash chains.
func (c *Check) Judge(heads []Anchor) Report { return c.Compare(Expected{Anchors: heads}) }

// comparison is the state of one call of compare.
type comparison struct {
	Expected
	logs   []extent
	report Report
}

// compare holds what the files have (logs) against what the directory expects (want), and decides why entries are
// absent. It returns read, the report on the single lines, with those findings added. It changes no argument.
func compare(want Expected, logs []extent, read Report) Report {
	c := comparison{Expected: want, logs: logs, report: read}
	c.report.Faults = slices.Clone(read.Faults)
	c.report.unlisted = slices.Clone(read.unlisted)
	c.report.Unproven = slices.Clone(read.Unproven)
	var before extent
	for _, log := range logs {
		c.judgeStart(before, log)
		c.judgeHoles(log)
		c.judgeEnd(log)
		before = log
	}
	for i := range c.outlines {
		c.judgeSplit(&c.outlines[i])
		c.judgeKept(&c.outlines[i])
		c.judgeUnclosed(&c.outlines[i])
	}
	for _, h := range want.Anchors {
		c.judgeHead(h)
	}
	return c.report
}

// outlinesOf returns each [outline] of which an [extent] has a stored head. There are several if the files
// have outlived a removal or a restore. An extent without such a head, as after a trim, gets the last outline
// whose time it overlaps.
func (c *comparison) outlinesOf(log extent) []*outline {
	var byHead, byTime []*outline
	for i := range c.outlines {
		r := &c.outlines[i]
		if slices.ContainsFunc(log.heads, func(h Head) bool { return slices.Contains(r.heads, h) }) {
			byHead = append(byHead, r)
		}
		if !log.to.Before(r.Began) && !log.from.Truncate(time.Millisecond).After(r.Seen) {
			byTime = []*outline{r}
		}
	}
	if len(byHead) > 0 {
		return byHead
	}
	return byTime
}

// logsOf returns each [extent] that belongs to an [outline], such as the original log and its copies. The one with the
// highest stored head comes first, and among equals the one with the highest entry.
func (c *comparison) logsOf(r *outline) (logs []extent) {
	for _, log := range c.logs {
		if slices.Contains(c.outlinesOf(log), r) {
			logs = append(logs, log)
		}
	}
	slices.SortStableFunc(logs, func(a, b extent) int {
		return cmp.Or(cmp.Compare(b.lastHead, a.lastHead), cmp.Compare(b.last, a.last), cmp.Compare(a.first, b.first))
	})
	return logs
}

// listLoss adds a loss to the report, and reports whether somebody has accepted it. gone has the entries that the files
// lack. whole is what somebody must accept: it also has the entries that the loss leaves unproven.
func (c *comparison) listLoss(gone, whole sysapi.AuditLoss) (accepted bool) {
	for _, a := range c.accepted {
		if excuses(a.Loss, gone) {
			c.report.Accepted = appendNew(c.report.Accepted, a)
			return true
		}
	}
	c.report.Unaccepted = appendNew(c.report.Unaccepted, whole)
	c.report.lacking = appendNew(c.report.lacking, gone)
	return false
}

// excuses reports whether an accepted loss has the entries that are gone, and the same ones around them. Release 0.9.0
// has recorded no more than that.
func excuses(accepted, gone sysapi.AuditLoss) bool {
	return accepted.Hash == gone.Hash && accepted.First <= gone.First && gone.Last <= accepted.Last
}

func appendNew[T comparable](list []T, item T) []T {
	if slices.Contains(list, item) {
		return list
	}
	return append(list, item)
}

// explainHole returns why an [extent] skips entries. Unless they were trimmed, a hole between two files means a missing
// file, and a hole within a file means an edit.
func (c *comparison) explainHole(log extent, h hole) absence {
	switch {
	case h.after.Seq <= c.firstKept(log):
		return headTrimmed
	case h.betweenFiles:
		return headMissing
	}
	return headChanged
}

// judgeHoles reports each [hole] of an [extent] as a [gap], for queries. Unless the entries were trimmed or their loss
// was accepted, it also reports a fault.
func (c *comparison) judgeHoles(log extent) {
	for _, h := range log.holes {
		why := c.explainHole(log, h)
		gone := h.loss()
		when := Span{c.provenUntil(log, h.before.Seq), h.endedBy}
		if why == headTrimmed {
			c.report.Trimmed = append(slices.Clip(c.report.Trimmed), h.after.Seq)
			c.listTrim(log, gone.First, gone.Last, h.line, when)
			continue
		}
		firstUnproven := log.firstUnproven(h.before.Seq)
		c.addGap(gap{why: why, when: when, first: gone.First, last: gone.Last, firstUnproven: firstUnproven})
		if why == headChanged {
			c.report.addFault(FaultEdit, h.line, fmt.Sprint(gone, " are missing before it, or were changed"))
		} else if !c.listLoss(log.lossIn(h)) {
			c.report.addFault(FaultMissingFile, h.line, fmt.Sprint(gone, " are missing before it, between two files"))
		}
	}
}

// judgeEnd reports the [Loss] that the last line of an [extent] records, if any. It adds a fault if another extent
// follows and no stored head proves this one's end, unless somebody has accepted that.
func (c *comparison) judgeEnd(log extent) {
	if log.lost {
		c.report.Lost = appendNew(c.report.Lost, log.loss)
		c.addGap(gap{why: headLost, when: Span{log.loss.From, log.loss.To}, first: log.loss.Seq})
	}
	// A search does not know whether a head proves the end, so the gap goes by what was accepted.
	acceptsEnd := func(a sysapi.AcceptedAuditLoss) bool { return a.Loss.Last == 0 && a.Loss.First <= log.written.Seq+1 }
	if log.copied && slices.ContainsFunc(c.accepted, acceptsEnd) {
		c.addUnprovenEnd(log)
	}
	if log.unproven.Line > 0 && !c.listLoss(log.lossAtEnd(Head{})) {
		c.report.addFault(FaultUnprovenEnd, log.unproven.Line, log.unproven.Text)
	}
}

// judgeUnclosed notes a hash chain that has ended for the directory, and of which there are only copies without an end.
func (c *comparison) judgeUnclosed(r *outline) {
	var last uint64
	for _, log := range c.logsOf(r) {
		if log.closed || !log.copied {
			return
		}
		last = max(last, log.last)
	}
	if last > 0 && !r.IsOpen() {
		c.report.Unclosed = appendNew(slices.Clip(c.report.Unclosed), last)
	}
}

// judgeSplit adds a fault if the single hash chain of an [outline] appears in the files as two logs. Somebody could
// hide removed entries that way, by passing off those before them as the log of an earlier node. A beginning in another
// folder passes unless it contradicts a stored head: it is a copy from before the original was trimmed.
func (c *comparison) judgeSplit(r *outline) {
	logs := c.logsOf(r)
	if len(logs) < 2 {
		return
	}
	rest := logs[0]
	outlivedOutline := !r.IsOpen() && len(c.outlinesOf(rest)) > 1
	if outlivedOutline || rest.first <= r.First {
		return
	}
	for _, part := range logs[1:] {
		trueCopy := part.folder != rest.folder && !slices.ContainsFunc(r.heads, part.contradicts)
		leftByDrain := r.Copied && part.closed && part.atHead
		provenOverlap := part.lastHead >= rest.first
		if part.first < rest.first && !trueCopy && !leftByDrain && !provenOverlap {
			c.report.addFault(FaultEdit, rest.line,
				"the log was split before this entry: the cluster knows both parts as one log")
			return
		}
	}
}

// judgeHead checks that the files have the entry that a node has reported as its [Head]. If not, it records why.
// Queries learn of every such head, but [Report.Absent] leaves out trimmed ones and accepted losses.
func (c *comparison) judgeHead(h Anchor) {
	found := slices.ContainsFunc(c.logs, func(log extent) bool { return slices.Contains(log.heads, h.Head) })
	if found {
		return
	}
	r, logs := c.outlineOfHead(h)
	why, log := r.explain(logs, h.Head.Seq)
	if h.Head.Seq < c.firstKept(log) && !log.has(h.Head.Seq) {
		why = headTrimmed
	}
	if why == headTrimmed && c.followsHeadOf(log, h.Head) {
		why = headMissing
		log = extent{}
	}
	c.addAbsentHead(h, why, log)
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

// outlineOfHead finds where a stored [Head] that the files lack should have been, for [outline.explain]. It returns the
// record of the head's hash chain, and the runs of entries that were read of that chain, the furthest first.
//
// If the directory has no such record, or nothing that was read matches it, [unconfirmedOutline] goes by the head's
// time. The exception is an ended chain in a check of whole folders, where no match means that its log is missing. Only
// a restored log from before the record began can then stand in, if its [Loss] covers the head.
func (c *comparison) outlineOfHead(h Anchor) (*outline, []extent) {
	r := c.confirmedOutline(h.Head)
	if r == nil {
		return unconfirmedOutline(c.logs, h)
	}
	if logs := c.logsOf(r); len(logs) > 0 {
		return r, c.withRunningLog(r, logs)
	}
	wholeCluster := slices.ContainsFunc(c.logs, func(log extent) bool { return log.folder > 0 })
	if wholeCluster && !r.IsOpen() {
		for _, log := range c.logs {
			savedBeforeOutline := log.lost && len(c.outlinesOf(log)) == 0 && r.Saved == 0
			if savedBeforeOutline && log.loss.Covers(h.Head.Seq, h.At) {
				return r, []extent{log}
			}
		}
		return r, nil
	}
	return unconfirmedOutline(c.logs, h) // all that the outline knows was trimmed, or its files were not named
}

// withRunningLog prepends the node's own files to logs, if the [outline] is still open, logs begins with a copy, and
// the own files begin after that copy. After a trim they may have no stored head, so [comparison.logsOf] can miss them.
func (c *comparison) withRunningLog(r *outline, logs []extent) []extent {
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

// explain returns why the stored [Head] with the number seq is absent, and the [extent] that should have it, if any.
// logs has the extents of r, the furthest first. A copy may end early, but a running log that does has been edited.
func (r *outline) explain(logs []extent, seq uint64) (absence, extent) {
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

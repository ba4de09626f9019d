package audittrail

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/node/audit"
)

// A gap must end that long before a person's start to be left out: by one node's clock, and by two.
const (
	sameClockMargin  = time.Second
	otherClockMargin = time.Minute
)

const removedGap = "the node was removed, and no node has its log in " + removedDir + "/"

// close adds the gaps that only all answers together show, and sorts the gaps.
func (c *coverage) close(view *directory.View, state directory.AuditState) {
	c.dropGapsThatCopiesFill()
	c.addAbsent(state)
	c.addUnreported(view, state)
	c.addLosses(view)
	if dropped := timeOrZero(state.DroppedUntil); !dropped.IsZero() {
		c.gapIn(audit.Span{To: dropped}, "", "the cluster no longer knows all logs from before "+formatTime(dropped))
	}
	for _, gaps := range [][]sysapi.AuditGap{c.Gaps, c.historyGaps} {
		slices.SortStableFunc(gaps, func(a, b sysapi.AuditGap) int { return cmp.Compare(a.Node, b.Node) })
	}
}

// gapIn adds a gap if its time overlaps that of the query.
func (c *coverage) gapIn(when audit.Span, node, detail string) {
	endsBefore := !when.To.IsZero() && !when.To.After(c.From)
	beginsAfter := !c.To.IsZero() && !when.From.Before(c.To)
	if !endsBefore && !beginsAfter {
		c.gapUntil(when.To, node, detail)
	}
}

// addAbsent adds a gap for each reported entry that no node has found.
func (c *coverage) addAbsent(state directory.AuditState) {
	for _, a := range c.absent {
		detail := removedGap + a.Node
		if slices.Contains(c.Logs, a.Node) {
			detail = fmt.Sprintf("entry %d, which the node reported at %s, is in no file", a.Head.Seq, formatTime(a.At))
		}
		chain := endedChain(state.Ended(a.Node, a.At.UnixMilli()))
		for _, when := range audit.Unread(chain, a) {
			c.gapIn(when, a.Node, detail)
		}
	}
}

// addUnreported adds a gap for each removed node that has left neither a log nor a head.
func (c *coverage) addUnreported(view *directory.View, state directory.AuditState) {
	for _, n := range view.Nodes {
		reported := slices.ContainsFunc(c.anchors, func(a audit.Anchor) bool { return a.Node == n.Name })
		if n.State != directory.Removed || n.LastIncarnation() == "" || reported || slices.Contains(c.Logs, n.Name) {
			continue
		}
		var newest sysapi.AuditChain
		for _, chain := range state.Chains {
			if chain.Node == n.Name {
				newest = endedChain(&chain)
			}
		}
		for _, when := range audit.Unread(newest) {
			c.gapIn(when, n.Name, removedGap+n.Name)
		}
	}
}

// endedChain converts the times in the directory's record of a hash chain, for [audit.Unread]. chain may be nil.
func endedChain(chain *directory.AuditChain) sysapi.AuditChain {
	if chain == nil {
		return sysapi.AuditChain{}
	}
	return sysapi.AuditChain{
		Began:     timeOrZero(chain.Began),
		Seen:      timeOrZero(chain.Seen),
		Until:     timeOrZero(chain.Until),
		FromStart: chain.FromStart,
	}
}

// addLosses adds the gaps at the ends of logs from backups, and that of the last recovery or restore.
func (c *coverage) addLosses(view *directory.View) {
	recovered := time.UnixMilli(view.Lineage.At)
	ofRestore := func(l nodeLoss) bool { return l.To.Sub(recovered).Abs() < time.Second } // To is rounded up
	for _, loss := range mergeLosses(c.lost) {
		when := audit.Span{From: loss.From, To: loss.To}
		if ofRestore(loss) {
			loss.node = ""
			when.To = recovered
		}
		c.gapIn(when, loss.node, loss.String())
	}
	if view.Lineage.Serial == 0 || slices.ContainsFunc(c.lost, ofRestore) {
		return
	}
	before := audit.Span{To: recovered}
	if view.Restore != nil && view.Restore.At == view.Lineage.At {
		c.gapIn(before, "", "the cluster was restored from a backup at "+formatTime(recovered)+
			", so the calls between the last backup with audit logs and then may be missing")
	}
	c.gapIn(before, "", "the directory was recovered from a copy at "+formatTime(recovered)+
		", so it may not know all earlier nodes and where their logs end")
}

// mergeLosses joins the losses that overlap by more than a second, to which their times are rounded. If it joins losses
// of different nodes, the result names no node.
func mergeLosses(losses []nodeLoss) (merged []nodeLoss) {
	byStart := func(a, b nodeLoss) int { return cmp.Or(a.From.Compare(b.From), a.To.Compare(b.To)) }
	for _, loss := range slices.SortedFunc(slices.Values(losses), byStart) {
		if len(merged) == 0 {
			merged = append(merged, loss)
			continue
		}
		last := &merged[len(merged)-1]
		if loss.To.After(last.To) && last.To.Sub(loss.From) <= time.Second {
			merged = append(merged, loss)
			continue
		}
		if loss.To.After(last.To) {
			last.To = loss.To
		}
		if loss.node != last.node {
			last.node = ""
		}
	}
	return merged
}

// addLostLinks adds a gap for a person whose shard was lost or restored, and may have forgotten some of their
// pseudonyms. The gap ends at the last such restart, if its time is known, because nobody can read a lost pseudonym.
func (c *coverage) addLostLinks(view *directory.View, state directory.AuditState) {
	var when audit.Span
	if state.Restarts == view.Restarts() {
		when.To = timeOrZero(state.RestartedBy)
	}
	c.gapIn(when, "", "the person's shard was lost or restored, which can drop the links between pseudonyms; "+
		"reads under other pseudonyms may be missing")
}

// dropGapsBeforePerson removes the gaps that ended before the cluster drew the first of a person's ids.
func (c *coverage) dropGapsBeforePerson(ids []cloakroom.Pseudonym, members []string) {
	for _, id := range ids {
		if !slices.Contains(c.fresh, id) {
			return // it may be older than any log shows
		}
	}
	alone := slices.Equal(members, []string{c.createdOn})
	c.Gaps = slices.DeleteFunc(c.Gaps, func(gap sysapi.AuditGap) bool {
		margin := otherClockMargin
		if gap.Node == c.createdOn || (gap.Node == "" && alone) {
			margin = sameClockMargin
		}
		end := c.ends[gap]
		return !end.IsZero() && end.Add(margin).Before(c.firstCall)
	})
	c.Complete = len(c.Gaps) == 0
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }

package audittrail

import (
	"fmt"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/internal/sysapi"
	"cloakroom/node/audit"
)

// coverage collects the gaps of a query: the reasons why its result may be incomplete.
type coverage struct {
	sysapi.AuditCoverage
	anchors []audit.Anchor // the audit entries that nodes have reported to the directory
	absent  []audit.Anchor // the anchors that no node has found
	lost    []nodeLoss
	read    []logResult

	historyGaps []sysapi.AuditGap // gaps that affect only the history and the actors, not the reads
	changed     bool              // not every node has answered response.Unchanged

	ends      map[sysapi.AuditGap]time.Time // after which each gap lacks nothing; zero if that is unknown
	firstCall time.Time                     // see [audit.Search.FirstCall]
	createdOn string                        // the node that has served that call
	fresh     []cloakroom.Pseudonym         // see [audit.Search.Fresh]
}

type nodeLoss struct {
	audit.Loss
	node string
}

func newCoverage(req *request) *coverage {
	return &coverage{
		anchors: req.Anchors,
		absent:  slices.Clone(req.Anchors),
		AuditCoverage: sysapi.AuditCoverage{
			From:     req.Query.From,
			To:       req.Query.To,
			Complete: true,
			Logs:     []string{},
			Gaps:     []sysapi.AuditGap{},
		},
	}
}

func (c *coverage) gap(node, format string, args ...any) {
	c.gapUntil(time.Time{}, node, fmt.Sprintf(format, args...))
}

// gapUntil adds a gap that lacks nothing after end. A zero end is unknown.
func (c *coverage) gapUntil(end time.Time, node, detail string) {
	gap := sysapi.AuditGap{Node: node, Detail: detail}
	if c.ends == nil {
		c.ends = map[sysapi.AuditGap]time.Time{}
	}
	if !slices.Contains(c.Gaps, gap) {
		c.Complete = false
		c.Gaps = append(c.Gaps, gap)
		c.ends[gap] = end
		return
	}
	known := c.ends[gap]
	if known.IsZero() { // an unknown end stays unknown
		return
	}
	if end.IsZero() || end.After(known) {
		c.ends[gap] = end
	}
}

func (c *coverage) historyGap(node, detail string) {
	c.historyGaps = append(c.historyGaps, sysapi.AuditGap{Node: node, Detail: detail})
}

// add notes the logs that one node has read.
func (c *coverage) add(logs []logResult) {
	c.read = append(c.read, logs...)
	for _, log := range logs {
		c.Logs = union(c.Logs, []string{log.Node})
		for _, loss := range log.Lost {
			c.lost = append(c.lost, nodeLoss{loss, log.Node})
		}
		if !log.Unnamed.IsZero() {
			until := log.Unnamed.UTC().Format(time.RFC3339)
			c.historyGap(log.Node, "an older program recorded changes up to "+until+", and named nobody")
		}
		for _, gap := range log.Gaps {
			c.gapUntil(log.GapEnds[gap], log.Node, gap)
		}
		c.fresh = append(c.fresh, log.Fresh...)
		if c.firstCall.IsZero() || (!log.FirstCall.IsZero() && log.FirstCall.Before(c.firstCall)) {
			c.firstCall = log.FirstCall
			c.createdOn = log.Node
		}
		c.absent = slices.DeleteFunc(c.absent, func(a audit.Anchor) bool {
			sameHead := func(b audit.Anchor) bool { return a.Head == b.Head }
			return a.Node == log.Node && !slices.ContainsFunc(log.Absent, sameHead)
		})
	}
}

// dropGapsThatCopiesFill removes the gaps whose entries are in another log with the same name.
func (c *coverage) dropGapsThatCopiesFill() {
	c.Gaps = slices.DeleteFunc(c.Gaps, c.isFilled)
	c.Complete = len(c.Gaps) == 0
}

// isFilled reports whether a copy ends just where a gap does, for each log that has this gap.
func (c *coverage) isFilled(gap sysapi.AuditGap) bool {
	var withGap []logResult
	var ends []audit.Head
	for _, log := range c.read {
		if log.Node != gap.Node {
			continue
		}
		ends = append(ends, log.Ends...)
		if slices.Contains(log.Gaps, gap.Detail) {
			withGap = append(withGap, log)
		}
	}
	unfilled := func(log logResult) bool {
		if gap.Detail == newestGap {
			return log.Newest.Seq == 0 || !slices.Contains(ends, log.Newest)
		}
		return !slices.ContainsFunc(ends, log.GapsBefore[gap.Detail].Follows)
	}
	return len(withGap) > 0 && !slices.ContainsFunc(withGap, unfilled)
}

// addUnanswered adds a gap for a node that did not answer.
func (c *coverage) addUnanswered(node string) {
	c.gap(node, didNotAnswer)
	c.absent = slices.DeleteFunc(c.absent, func(a audit.Anchor) bool { return a.Node == node })
}

const didNotAnswer = "the node did not answer"

// IsUnanswered reports whether a gap is that of a node that did not answer, so that it may be gone at the next try.
func IsUnanswered(gap sysapi.AuditGap) bool { return gap.Detail == didNotAnswer }

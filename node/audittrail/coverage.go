package audittrail

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/node/audit"
)

// afterAnchor is how long a node may have gone on serving after it last reported its newest audit entry to the directory.
const afterAnchor = time.Minute

// coverage collects the gaps of a query: the reasons why its result may be incomplete.
type coverage struct {
	sysapi.AuditCoverage
	anchors []audit.Anchor // the audit entries that nodes have reported to the directory
	absent  []audit.Anchor // the anchors that no node has found
	lost    []nodeLoss

	historyGaps []sysapi.AuditGap // gaps that affect only the history and the actors, not the reads
	untimed     bool              // a node has ignored request.Timed
}

type nodeLoss struct {
	audit.Loss
	node string
}

func newCoverage(req *request) *coverage {
	return &coverage{anchors: req.Anchors, absent: slices.Clone(req.Anchors),
		AuditCoverage: sysapi.AuditCoverage{From: req.Query.From, To: req.Query.To, Complete: true, Logs: []string{}, Gaps: []sysapi.AuditGap{}}}
}

func (c *coverage) gap(node, format string, args ...any) {
	if gap := (sysapi.AuditGap{Node: node, Detail: fmt.Sprintf(format, args...)}); !slices.Contains(c.Gaps, gap) {
		c.Complete, c.Gaps = false, append(c.Gaps, gap)
	}
}

func (c *coverage) historyGap(node, detail string) {
	c.historyGaps = append(c.historyGaps, sysapi.AuditGap{Node: node, Detail: detail})
}

// add notes the logs that one node has read.
func (c *coverage) add(logs []logResult) {
	for _, log := range logs {
		c.Logs = union(c.Logs, []string{log.Node})
		for _, loss := range log.Lost {
			c.lost = append(c.lost, nodeLoss{loss, log.Node})
		}
		if !log.Unnamed.IsZero() {
			c.historyGap(log.Node, "an older program recorded changes up to "+log.Unnamed.UTC().Format(time.RFC3339)+", and named nobody")
		}
		for _, gap := range log.Gaps {
			c.gap(log.Node, "%s", gap)
		}
		c.absent = slices.DeleteFunc(c.absent, func(a audit.Anchor) bool {
			return a.Node == log.Node && !slices.ContainsFunc(log.Absent, func(b audit.Anchor) bool { return a.Head == b.Head })
		})
	}
}

// addUnanswered adds a gap for a node that did not answer.
func (c *coverage) addUnanswered(node string, view *directory.View) {
	c.gap(node, "%s", noAnswer(view))
	c.absent = slices.DeleteFunc(c.absent, func(a audit.Anchor) bool { return a.Node == node })
}

func noAnswer(view *directory.View) string {
	if !view.Features().AuditQueries() {
		return "the node did not answer; the cluster is at level 0, so it may run an older program"
	}
	return "the node did not answer"
}

// close adds a gap for each log that no node has read and each reported entry that none has found, and sorts the gaps.
func (c *coverage) close(view *directory.View) {
	const removed = "the node was removed, and no node has its log in " + removedDir + "/%s"
	for _, a := range c.absent {
		switch {
		case a.At.Add(afterAnchor).Before(c.From):
		case slices.Contains(c.Logs, a.Node):
			c.gap(a.Node, "entry %d, which the node reported at %s, is in no file", a.Head.Seq, a.At.UTC().Format(time.RFC3339))
		default:
			c.gap(a.Node, removed, a.Node)
		}
	}
	for _, n := range view.Nodes {
		anchored := slices.ContainsFunc(c.anchors, func(a audit.Anchor) bool { return a.Node == n.Name && a.At.Add(afterAnchor).Before(c.From) })
		if n.State == directory.Removed && n.LastIncarnation() != "" && !anchored && !slices.Contains(c.Logs, n.Name) {
			c.gap(n.Name, removed, n.Name)
		}
	}
	at, explained := time.UnixMilli(view.Lineage.At), false
	slices.SortFunc(c.lost, func(a, b nodeLoss) int { return cmp.Or(a.To.Compare(b.To), a.From.Compare(b.From)) })
	for _, loss := range slices.CompactFunc(slices.Clone(c.lost), func(a, b nodeLoss) bool { return a.To.Equal(b.To) }) { // one gap for each restore
		if ofRestore := loss.To.Sub(at).Abs() < time.Second; c.From.Before(loss.To) && (c.From.Before(at) || !ofRestore) { // To is rounded up
			if ofRestore || slices.ContainsFunc(c.lost, func(l nodeLoss) bool { return l.To.Equal(loss.To) && l.node != loss.node }) {
				loss.node = "" // it is not the loss of one machine
			}
			c.gap(loss.node, "%s", loss.Loss)
			explained = explained || ofRestore
		}
	}
	if view.Lineage.Serial > 0 && c.From.Before(at) && !explained {
		if r := view.Restore; r != nil && r.At == view.Lineage.At {
			c.gap("", "the cluster was restored from a backup at %s, so the calls between the last backup with audit logs and then may be missing", at.UTC().Format(time.RFC3339))
		}
		c.gap("", "the directory was recovered from a copy at %s, so it may not know all earlier nodes and where their logs end", at.UTC().Format(time.RFC3339))
	}
	for _, gaps := range [][]sysapi.AuditGap{c.Gaps, c.historyGaps} {
		slices.SortStableFunc(gaps, func(a, b sysapi.AuditGap) int { return cmp.Compare(a.Node, b.Node) })
	}
}

// allowForOlder adds a gap for each part of req that an older node has ignored, and drops the rows of a that are therefore wrong.
func (c *coverage) allowForOlder(node string, req *request, a *response) {
	if req.Query.History && !a.History {
		const older = "the node runs an older program, which records no actors and names nobody in changes"
		c.historyGap(node, older)
		if req.Query.Actor != "" {
			c.gap(node, older)
			a.Reads, a.People, a.More = nil, nil, false // the node has ignored the actor filter
		}
	}
	if req.Query.Changes && !a.Changes {
		c.gap(node, "the node runs an older program, which cannot list changes")
		a.People, a.More = nil, false
	}
	if req.Timed && !a.Timed {
		c.untimed = true
		for i := range a.People {
			a.People[i].guessWrites()
		}
	}
	if req.Addresses && !a.Addresses {
		if req.Query.Address != "" {
			c.gap(node, "the node runs an older program, which cannot select an address")
			a.People, a.Refused, a.More = nil, nil, false
		}
		for i := range a.People {
			a.People[i].MoreAddresses = true
		}
	}
}

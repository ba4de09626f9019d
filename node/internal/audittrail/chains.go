package audittrail

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
	"cloakroom/node/audit"
	"cloakroom/node/internal/approval"
)

// ListHeads converts what a directory says about the audit logs.
func ListHeads(heads []directory.AuditHead, state directory.AuditState) sysapi.AuditHeadList {
	list := sysapi.AuditHeadList{Heads: []sysapi.AuditHead{}}
	lives := map[uint64][]string{}
	for _, h := range heads {
		lives[h.Chain] = append(lives[h.Chain], h.Incarnation)
		list.Heads = append(list.Heads, sysapi.AuditHead{
			Node: h.Node,
			Life: h.Incarnation,
			Seq:  h.Seq,
			Hash: hex.EncodeToString(h.Hash[:]),
			At:   time.UnixMilli(h.At).UTC(),
		})
	}
	for _, c := range state.Chains {
		chain := sysapi.AuditChain{
			Node:   c.Node,
			Lives:  lives[c.ID],
			Began:  timeOrZero(c.Began),
			Seen:   timeOrZero(c.Seen),
			First:  max(c.Kept.Seq, 1),
			Saved:  c.Saved.Seq,
			Copied: c.Copied,
			End:    c.End,
			Until:  timeOrZero(c.Until),

			FromStart: c.FromStart,
			KeptSince: timeOrZero(c.Kept.At),
		}
		if c.Kept.Hash != (directory.Digest{}) {
			chain.FirstHash = hex.EncodeToString(c.Kept.Hash[:])
		}
		if c.Saved.Seq > 0 {
			chain.SavedHash = hex.EncodeToString(c.Saved.Hash[:])
		}
		list.Chains = append(list.Chains, chain)
	}
	for _, a := range state.Accepted {
		list.Accepted = append(list.Accepted, sysapi.AcceptedAuditLoss{
			Node: a.Node,
			Loss: sysapi.AuditLoss{First: a.First, Last: a.Last, Hash: hex.EncodeToString(a.Hash[:])},
			By:   a.By,
			At:   timeOrZero(a.At),
		})
	}
	return list
}

// Heads returns what the directory says about the audit logs.
func (t *Trail) Heads() sysapi.AuditHeadList {
	list := ListHeads(t.cluster.AuditHeads(), t.cluster.AuditState())
	list.Nodes = t.Nodes()
	return list
}

func timeOrZero(unixMilli int64) time.Time {
	if unixMilli == 0 {
		return time.Time{}
	}
	return time.UnixMilli(unixMilli).UTC()
}

// entryOf converts an entry for the directory. Its time comes from a file, so entryOf keeps it above zero and out of
// the future. Otherwise a wrong time could make the directory refuse the node's reports.
func (t *Trail) entryOf(a audit.Anchor) directory.AuditEntry {
	if a.Head.Seq == 0 {
		return directory.AuditEntry{}
	}
	at := max(1, min(a.At.UnixMilli(), t.cfg.Now().UnixMilli()))
	return directory.AuditEntry{Seq: a.Head.Seq, Hash: a.Head.Hash, At: at}
}

// anchorsOf returns the entries that a query must find.
func anchorsOf(heads []directory.AuditHead, state directory.AuditState) (anchors []audit.Anchor) {
	for _, h := range heads {
		chain := state.Chain(h.Chain)
		anchors = append(anchors, audit.Anchor{
			Node:     h.Node,
			Head:     audit.Head{Seq: h.Seq, Hash: h.Hash},
			At:       time.UnixMilli(h.At),
			Required: chain != nil && chain.End == directory.ChainOpen,
		})
	}
	for _, c := range state.Chains {
		if c.Saved.Seq > 0 {
			anchors = append(anchors, audit.Anchor{
				Node:     c.Node,
				Head:     audit.Head{Seq: c.Saved.Seq, Hash: c.Saved.Hash},
				At:       time.UnixMilli(c.Saved.At),
				Required: true,
			})
		}
	}
	return anchors
}

// noteTime dates the removals and the restarts of shards that have no time yet.
func (t *Trail) noteTime(ctx context.Context) {
	view := t.cluster.Directory()
	if !t.cluster.AuditState().LacksTime(view) {
		return
	}
	now := t.cfg.Now()
	until := t.servesUntil(now)
	note := &directory.NoteAuditTime{Epoch: view.Epoch, At: now.UnixMilli(), Until: until.UnixMilli()}
	ctx, cancel := context.WithTimeout(ctx, headTimeout)
	defer cancel()
	// After a failure, every node tries again, and a later time is safe.
	_ = t.cluster.Order(ctx, &directory.Command{NoteAuditTime: note})
}

// servesUntil returns the time by which a node has stopped serving, given the time of its removal.
func (t *Trail) servesUntil(removed time.Time) time.Time {
	return removed.Add(t.cluster.ViewLease() + t.cfg.RequestTime)
}

// noteSaved tells the directory the last entry of a log that came from signed backups.
func (t *Trail) noteSaved(ctx context.Context, node string, last audit.Anchor) error {
	entry := t.entryOf(last)
	if entry.Seq == 0 || t.cluster.AuditState().Ended(node, entry.At) == nil {
		return nil // the log has ended before, or below level 7
	}
	ctx, cancel := context.WithTimeout(ctx, lastCopyTimeout)
	defer cancel()
	note := &directory.NoteAuditSaved{Node: node, Last: entry}
	if err := t.cluster.Order(ctx, &directory.Command{NoteAuditSaved: note}); err != nil {
		return fmt.Errorf("record the end of the saved audit log of %s: %w", node, err)
	}
	return nil
}

// endsBeforeSaved reports whether a copy of a log, which ends with last, is shorter than one that came from the backups
// earlier. The directory's record of that longer end then shows the gap, and a line audit-lost would contradict it.
func (t *Trail) endsBeforeSaved(node string, last audit.Anchor) bool {
	chain := t.cluster.AuditState().Ended(node, last.At.UnixMilli())
	return chain != nil && last.Head.Seq < chain.Saved.Seq
}

// AcceptLoss records that entries are lost for good, once a second person has approved that.
func (t *Trail) AcceptLoss(ctx context.Context, caller string, req sysapi.AuditLosses) error {
	if len(req.Losses) == 0 || len(req.Losses) > directory.MaxAuditLosses {
		return problem.Malformed(fmt.Sprintf("losses must have 1 to %d items", directory.MaxAuditLosses))
	}
	now := t.cluster.LatestNow()
	what := "Accept that these entries of the audit log of " + req.Node + " are lost for good, or may have been changed:"
	var cmd directory.AcceptAuditLoss
	for _, l := range req.Losses {
		loss := directory.AuditLoss{Node: req.Node, First: l.First, Last: l.Last, By: caller, At: now.UnixMilli()}
		if l.First == 0 || loss.Hash.UnmarshalText([]byte(l.Hash)) != nil {
			return problem.Malformed("each loss needs a first entry, and a hash of 64 hex digits")
		}
		cmd.Losses = append(cmd.Losses, loss)
		what += "\n" + l.String()
	}
	isNew := func(l directory.AuditLoss) bool {
		return !slices.ContainsFunc(t.cluster.AuditState().Accepted, l.SameEntries)
	}
	if !slices.ContainsFunc(cmd.Losses, isNew) {
		return nil // a repeat, whose approval is used up
	}
	content := sha256.Sum256(fmt.Appendf(nil, "%#v", req)) // not secret: numbers and hashes of entries
	action := approval.Action{Kind: "audit-loss", By: caller, Content: content, Description: what}
	if err := approval.Require(ctx, t.cluster, now, action); err != nil {
		return err
	}
	if err := t.cluster.Order(ctx, &directory.Command{AcceptAuditLoss: &cmd}); err != nil {
		return err
	}
	_ = approval.Spend(ctx, t.cluster, now, action) // if it stays, it can only accept the same loss again
	// The command changes no view, so Order has not waited for this node. The loss is accepted even if the wait fails.
	last := cmd.Losses[len(cmd.Losses)-1]
	applied := func() bool { return slices.ContainsFunc(t.cluster.AuditState().Accepted, last.SameEntries) }
	wait.Until(ctx, headTimeout, applied)
	return nil
}

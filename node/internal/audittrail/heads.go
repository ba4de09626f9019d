package audittrail

import (
	"context"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/internal/wait"
	"cloakroom/node/audit"
)

const (
	// headInterval is how often the node reports the head of its audit log to the directory.
	// Tampering with entries older than that can be proven.
	headInterval = 10 * time.Second
	// headTimeout bounds one report, and the wait for unwritten entries at shutdown.
	headTimeout = 2 * time.Second
	// lastCopyTimeout bounds the hand-over of what a node has logged since its drain.
	lastCopyTimeout = 10 * time.Second
)

// ReportHeads reports the head of the audit log to the directory, periodically and after each trim, until ctx ends.
// It also dates the removals of other nodes. It does nothing for a log in memory.
func (t *Trail) ReportHeads(ctx context.Context) {
	if t.cfg.File == "" {
		return
	}
	var stored directory.PutAuditHead
	failed := 0
	ticker := time.NewTicker(headInterval)
	defer ticker.Stop()
	for {
		changed := t.cluster.ViewChanged()
		t.noteTime(ctx)
		select {
		case <-ctx.Done():
			return
		case <-changed:
			continue
		case <-ticker.C:
		case <-t.cfg.Log.Trimmed():
		}
		if t.cfg.Log.Ended() {
			continue // the log was handed over, and that copy would lack any entry reported now
		}
		// The copy comes between the head and its report, so that a lost disk takes no reported entry with it.
		head, _ := t.cfg.Log.Head()
		t.awaitSent(ctx)
		var err error
		if stored, err = t.reportHead(ctx, head, stored); err == nil {
			failed = 0
			continue
		}
		failed++
		if failed == 2 { // warn once, at the second failure in a row: the first may be a leader change
			t.cfg.Logger.Warn(
				"cannot report the newest audit entry to the cluster: 'audit verify' cannot prove recent entries yet",
				"error", err)
		}
	}
}

// reportHead reports the state of the audit log unless it equals stored, and returns the report that
// the directory now has. A failed report is not repeated, because the next supersedes it.
func (t *Trail) reportHead(
	ctx context.Context, head audit.Head, stored directory.PutAuditHead,
) (directory.PutAuditHead, error) {
	report := directory.PutAuditHead{Head: directory.AuditHead{Seq: head.Seq, Hash: head.Hash}}
	oldest, kept := t.cfg.Log.Start()
	report.Oldest = t.entryOf(oldest)
	if kept.Head.Seq <= t.cfg.Log.Written().Seq { // a forged number would excuse every later hole as a trim
		report.Kept = t.entryOf(kept)
	}
	if report == stored || head.Seq == 0 {
		return stored, nil
	}
	ctx, cancel := context.WithTimeout(ctx, headTimeout)
	defer cancel()
	if err := t.cluster.ReportAuditLog(ctx, report); err != nil {
		if ctx.Err() != nil {
			err = nil // a timeout is not worth a warning
		}
		return stored, err
	}
	return report, nil
}

// ReportResumed writes the entry [audit.ActionResume], and reports its head. Call it before a node serves again whose log
// had ended. Otherwise a copy with that end would pass for the whole log until the next report.
func (t *Trail) ReportResumed() {
	t.cfg.Log.Note(&audit.Entry{Action: audit.ActionResume, Outcome: "ok"})
	t.ReportLastHead()
}

// ReportLastHead reports the final head of the audit log once all entries are on disk.
// Call it after the last request has finished.
func (t *Trail) ReportLastHead() {
	if t.cfg.File == "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), headTimeout)
	defer cancel()
	allOnDisk := func() bool {
		_, all := t.cfg.Log.Head()
		return all
	}
	if !wait.Until(ctx, headTimeout, allOnDisk) {
		return
	}
	head, _ := t.cfg.Log.Head()
	if _, err := t.reportHead(ctx, head, directory.PutAuditHead{}); err != nil {
		t.cfg.Logger.Warn(
			"cannot report the last audit entry to the cluster: 'audit verify' cannot prove recent entries yet",
			"error", err)
	}
}

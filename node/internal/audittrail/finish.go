package audittrail

import (
	"cmp"
	"context"

	"cloakroom/internal/sysapi"
)

// Finish reports the last head of a node that stops. If the node is drained, Finish also ends the log, and hands
// the rest over for a limited time. Call it after the last request has finished.
func (t *Trail) Finish() {
	view := t.cluster.Directory()
	if self, _ := view.Node(t.cfg.Node); !self.Emptying() || view.Holds(self.Name) > 0 {
		t.ReportLastHead()
		t.sendLast()
		return
	}
	t.End()
	t.ReportLastHead()
	t.concludeHandOver(t.ctx, t.HandOver(t.ctx, t.cfg.Node, lastCopyTimeout))
}

// sendLast gives the standby copy the entries up to the last head, in case the node never starts again.
func (t *Trail) sendLast() {
	ctx, cancel := context.WithTimeout(t.ctx, headTimeout)
	defer cancel()
	_ = t.send(ctx) // the other nodes may be stopping too, and this disk still has the entries
}

// End writes the counted reads, and ends the log. See [audit.Log.End].
func (t *Trail) End() {
	t.reads.Flush()
	t.cfg.Log.End()
}

// HandOverEnded reports the last head of a log that has ended, and hands the log over, for as long as the copy
// advances. It reports whether nothing is left to hand over.
func (t *Trail) HandOverEnded(ctx context.Context) (done bool) {
	t.ReportLastHead()
	for {
		before := t.lastExport.Load()
		result := t.HandOver(ctx, t.cfg.Node, lastCopyTimeout)
		advanced := t.lastExport.Load() != before
		if result.State != sysapi.HandOverCopying || !advanced || ctx.Err() != nil {
			t.concludeHandOver(ctx, result)
			return result.State == sysapi.HandOverDone || !t.hasFile()
		}
	}
}

// exportPosition is the place in a log from which a piece was asked for.
type exportPosition struct {
	removed, file string
	offset        int64
}

// concludeHandOver acts on the result of handing over a log that has ended.
func (t *Trail) concludeHandOver(ctx context.Context, result sysapi.AuditHandOver) {
	switch result.State {
	case sysapi.HandOverDone:
		t.releaseStandby(ctx)
	case sysapi.HandOverCopying, sysapi.HandOverFailed:
		t.cfg.Logger.Error(
			"the end of this node's audit log was not handed over: save the log before you wipe the disk",
			"reason", cmp.Or(result.Reason, "timeout"))
	}
}

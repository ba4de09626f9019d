package audit

import (
	"runtime"
	"slices"
	"time"
)

// How lines reach a file:
//
//	Write ──line──▶ batch ──▶ writeLoop ──write(2)──▶ file ◀──fsync── syncLoop
//	  ▲                           │
//	  └───────── result ──────────┘
//
// A request adds its line to the batch and waits. The writer takes the whole
// batch, links its lines to those before them, writes it with one call and tells each request whether its line got
// there, so that many requests share a call and none waits for an fsync (but
// for SyncEach). No request touches the file itself: a write(2) that hangs
// cannot be interrupted, waiting for a channel can.

// batch is what the writer takes in one turn.
type batch []*waiter

// link appends the lines of b to dst, whole.
func (b batch) link(dst []byte, c *chain) []byte {
	for _, w := range b {
		dst = c.append(dst, w.line)
		w.end, w.head = len(dst), c.head
	}
	return dst
}

// writeLoop writes batches until Close, then what is left, and closes the file.
func (l *Log) writeLoop(synced <-chan struct{}) {
	defer close(l.stopped)
	var mine batch
	out := output{chain: l.chain}
	for open := true; open; {
		select {
		case <-l.wake:
			// Go runs a goroutine that was just woken before all others, so nearly every line
			// would get a write of its own. Let the requests that are ready add theirs first.
			runtime.Gosched()
		case <-l.stop:
			open = false
		}
		l.mu.Lock()
		mine, l.pending = l.pending, mine[:0]
		l.writing, l.stats.PendingBytes = mine, 0
		l.mu.Unlock()
		if len(mine) > 0 {
			l.writeBatch(mine, &out)
			clear(mine)
		}
	}
	<-synced
	if err := l.cfg.File.Sync(); err != nil {
		l.cfg.Logger.Error("audit file cannot be synced", "error", err)
	}
	if err := l.cfg.File.Close(); err != nil {
		l.cfg.Logger.Error("audit file cannot be closed", "error", err)
	}
}

// output is what the writer knows of the end of the file.
type output struct {
	chain chain
	torn  bool   // the file ends in the middle of a line
	lines []byte // used again and again
}

// writeBatch writes b and answers its waiters. Where the file ends in the
// middle of a line the batch starts a new one, so that no whole line is ever
// glued to half of another. Lines that were not written whole are no part of
// the chain: the next one follows the last that was.
func (l *Log) writeBatch(b batch, out *output) {
	before := out.chain.head
	out.lines = b.link(out.lines[:0], &out.chain)
	written, err := 0, error(nil)
	if out.torn {
		var n int
		n, err = l.cfg.File.Write([]byte{'\n'})
		out.torn = n == 0
	}
	if err == nil {
		written, err = l.cfg.File.Write(out.lines)
		if written > 0 {
			out.torn = out.lines[written-1] != '\n'
		}
	}
	syncErr := error(nil)
	if l.cfg.Sync == SyncEach && written > 0 {
		syncErr = l.cfg.File.Sync()
	}
	out.chain.head = b.head(written, before)
	l.report(b, written, out.chain.head, err, syncErr)
	for _, w := range b {
		if w.end > written {
			w.tell(err)
		} else {
			w.tell(syncErr)
		}
	}
}

// head returns the head of the log when the first written bytes of b's lines
// are in the file. A line that lacks only its newline is there: it gets that
// with the next one.
func (b batch) head(written int, before Head) Head {
	for _, w := range slices.Backward(b) {
		if w.end-1 <= written {
			return w.head
		}
	}
	return before
}

// report notes how the file is, and counts the lines of b that are among the first written bytes.
func (l *Log) report(b batch, written int, head Head, err, syncErr error) {
	now := l.cfg.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.writing, l.state.stalled = nil, false
	l.state.written += uint64(written)
	l.state.head = head
	if l.cfg.Sync == SyncEach && written > 0 {
		l.noteSync(head, syncErr)
	}
	if written > 0 && l.state.dirtySince.IsZero() && l.cfg.Sync == SyncWithin {
		l.state.dirtySince = now
	}
	switch {
	case err != nil:
		l.state.unwritten = now
		l.stats.WriteFailures++
		l.logFailing("audit file cannot be written", err)
	case syncErr != nil:
		l.state.unwritten = time.Time{}
		l.logFailing("audit file cannot be synced", syncErr)
	default:
		l.state.unwritten = time.Time{}
		l.logRecovered()
	}
	for _, w := range b {
		if w.end <= written && syncErr == nil {
			l.stats.Entries++
		}
	}
}

// noteSync takes the result of an fsync that began when the log stood at head. A line that
// was written before a failure never becomes the durable head: the kernel may have dropped
// it before the file could write it again. l.mu is held.
func (l *Log) noteSync(head Head, err error) {
	if err != nil {
		l.syncFailures.Add(1)
		l.state.doubted = l.state.head.Seq + uint64(len(l.writing))
	} else if head.Seq > l.state.doubted {
		l.state.durable = head
	}
}

// syncLoop syncs the file every SyncEvery until Close, and has crowds told of.
func (l *Log) syncLoop(synced chan<- struct{}) {
	defer close(synced)
	ticker := time.NewTicker(l.cfg.SyncEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			now := l.cfg.Now()
			l.mu.Lock()
			l.tellCrowds(now, false)
			l.retry(now)
			l.mu.Unlock()
			if l.cfg.Sync == SyncWithin { // otherwise the writer syncs
				l.sync()
			}
		case <-l.stop:
			return
		}
	}
}

// retryAfter is the pause between a failed write and the log's own next try.
const retryAfter = 2 * time.Second

// retry writes an entry to find out whether a file that failed works again. No request may
// come to do that, because load balancers avoid a node that is not ready. l.mu is held.
func (l *Log) retry(now time.Time) {
	if failed := l.state.unwritten; !failed.IsZero() && now.Sub(failed).Abs() >= retryAfter && len(l.pending)+len(l.writing) == 0 && l.ready(now) {
		l.enqueue(l.waiterFor(now, &Entry{Action: "audit-resumed", Outcome: "ok"})) // nobody waits
		l.callWriter()
	}
}

// sync makes what was written before it durable. It runs when nothing was
// written too: that is when a file on disk notices that it was moved away.
func (l *Log) sync() {
	start := l.cfg.Now()
	l.mu.Lock()
	before, head := l.state.written, l.state.head
	l.mu.Unlock()

	err := l.cfg.File.Sync()

	l.mu.Lock()
	defer l.mu.Unlock()
	l.noteSync(head, err)
	l.state.syncFailed = err != nil
	if err != nil {
		l.logFailing("audit file cannot be synced", err)
		return
	}
	if l.state.written == before {
		l.state.dirtySince = time.Time{}
	} else {
		l.state.dirtySince = start // what was written since then
	}
	l.logRecovered()
}

// logFailing tells the operator once that the file fails. l.mu is held.
func (l *Log) logFailing(message string, err error) {
	if l.state.failing {
		return
	}
	l.state.failing = true
	l.cfg.Logger.Error(message, "error", err, "on_failure", l.cfg.OnFailure.String())
}

// logRecovered tells the operator once that it works again. l.mu is held.
func (l *Log) logRecovered() {
	if !l.state.failing || l.state.syncFailed || l.state.stalled || !l.state.unwritten.IsZero() {
		return
	}
	l.state.failing = false
	l.cfg.Logger.Info("audit file works again", "denied", l.stats.Denied, "lost", l.stats.Lost)
}

// String returns the name used in the configuration.
func (o OnFailure) String() string {
	if o == Count {
		return "count"
	}
	return "deny"
}

package audit

import (
	"bytes"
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
// A request adds its line to the batch and waits. The writer takes the whole batch, chains its lines,
// writes them with one call, and tells each request whether its line was written. So many requests share
// a system call, and none waits for an fsync unless SyncEach is set. Requests never touch the file,
// because a write(2) that hangs cannot be interrupted, but a wait on a channel can.

// batch holds the waiters whose lines go into one write.
type batch []*waiter

// link chains the lines of b and appends them to dst.
func (b batch) link(dst []byte, c *chain) []byte {
	for _, w := range b {
		dst = c.append(dst, w.line)
		w.end = len(dst)
		w.head = c.head
	}
	return dst
}

// yieldEvery: while batches have only one line, the writer lets other requests add theirs only in every eighth round.
const yieldEvery = 8

// writeLoop writes batches until Close. Then it writes the remaining lines, and syncs and closes the file.
func (l *Log) writeLoop(synced <-chan struct{}) {
	defer close(l.stopped)
	defer l.copier.close()
	var current batch
	out := output{chain: l.chain}
	open := true
	for round := 0; open; round++ {
		select {
		case <-l.wake:
			// Go runs a goroutine that was just woken before all others, so nearly every line
			// would get a write of its own. Let the requests that are ready add theirs first.
			// That wakes another thread, which costs a lone caller a tenth of its time. So after
			// a single line, only yield now and then to find out whether there are more callers.
			if len(current) > 1 || round%yieldEvery == 0 {
				runtime.Gosched()
			}
		case <-l.stop:
			open = false
		}
		l.mu.Lock()
		current, l.pending = l.pending, current[:0]
		l.writing = current
		l.stats.PendingBytes = 0
		l.mu.Unlock()
		if len(current) > 0 {
			l.writeBatch(current, &out)
			clear(current)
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

// output is the writer's state of the end of the file.
type output struct {
	chain chain
	torn  bool   // the file ends in the middle of a line
	lines []byte // reused buffer
}

// writeBatch writes b and notifies its waiters. If the file ends in a partial line, it first writes a
// newline, so that the partial line does not spoil the next one. Lines that were not written completely
// are dropped from the chain: the next line follows the last complete one.
func (l *Log) writeBatch(b batch, out *output) {
	before := out.chain.head
	out.lines = b.link(out.lines[:0], &out.chain)
	var written int
	var err error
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
	var syncErr error
	if l.cfg.Sync == SyncEach && written > 0 {
		syncErr = l.cfg.File.Sync()
	}
	out.chain.head = b.head(written, before)
	l.noteWrite(b, written, out.chain.head, err, syncErr)
	for _, w := range b {
		if w.end > written {
			w.notify(err)
		} else {
			w.notify(syncErr)
		}
	}
	inFile := out.lines[:min(written+1, len(out.lines))] // as in batch.head, a line may lack its newline
	l.copier.add(inFile[:bytes.LastIndexByte(inFile, '\n')+1])
}

// head returns the head of the log after the first written bytes of b. A line that lacks only its
// newline counts as written, because the next write adds the newline.
func (b batch) head(written int, before Head) Head {
	for _, w := range slices.Backward(b) {
		if w.end-1 <= written {
			return w.head
		}
	}
	return before
}

// noteWrite updates the file's health and the counters after a write of b, of which written bytes
// reached the file.
func (l *Log) noteWrite(b batch, written int, head Head, err, syncErr error) {
	now := l.cfg.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.writing = nil
	l.state.stalled = false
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
		l.state.writeFailedAt = now
		l.stats.WriteFailures++
		l.logFailing("audit file cannot be written", err)
	case syncErr != nil:
		l.state.writeFailedAt = time.Time{}
		l.logFailing("audit file cannot be synced", syncErr)
	default:
		l.state.writeFailedAt = time.Time{}
		l.logRecovered()
	}
	for _, w := range b {
		if w.end <= written && syncErr == nil {
			l.stats.Entries++
		}
	}
}

// noteSync records the result of an fsync that began when the log was at head. A line that
// was written before a failed fsync never becomes the durable head, because the kernel may have dropped
// it before the syncer could write it again. l.mu is held.
func (l *Log) noteSync(head Head, err error) {
	if err != nil {
		l.syncFailures.Add(1)
		l.state.lastUnsafeSeq = l.state.head.Seq + uint64(len(l.writing))
	} else if head.Seq > l.state.lastUnsafeSeq {
		l.state.durable = head
	}
}

// syncLoop runs until Close. Every SyncEvery it writes the counts of suppressed entries, retries a
// failed file, and syncs.
func (l *Log) syncLoop(synced chan<- struct{}) {
	defer close(synced)
	ticker := time.NewTicker(l.cfg.SyncEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			now := l.cfg.Now()
			l.mu.Lock()
			l.flushSuppressed(now, false)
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

// retry writes an entry to find out whether a failed file works again. The log cannot rely on a
// request to do that, because load balancers avoid a node that is not ready. l.mu is held.
func (l *Log) retry(now time.Time) {
	failedAt := l.state.writeFailedAt
	due := !failedAt.IsZero() && now.Sub(failedAt).Abs() >= retryAfter
	idle := len(l.pending) == 0 && len(l.writing) == 0
	if due && idle && l.ready(now) {
		l.enqueue(l.waiterFor(now, &Entry{Action: "audit-resumed", Outcome: "ok"})) // no request waits for the result
		l.wakeWriter()
	}
}

// sync makes the lines written so far durable. It also runs if nothing was written, because that is
// how an idle file notices that it was moved.
func (l *Log) sync() {
	start := l.cfg.Now()
	l.mu.Lock()
	before := l.state.written
	head := l.state.head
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
		l.state.dirtySince = start // lines were written during the fsync
	}
	l.logRecovered()
}

// logFailing logs a failure of the file, once until it recovers. l.mu is held.
func (l *Log) logFailing(message string, err error) {
	if l.state.failing {
		return
	}
	l.state.failing = true
	l.cfg.Logger.Error(message, "error", err, "on_failure", l.cfg.OnFailure.String())
}

// logRecovered logs once that the file works again. l.mu is held.
func (l *Log) logRecovered() {
	if !l.state.failing || l.state.syncFailed || l.state.stalled || !l.state.writeFailedAt.IsZero() {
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

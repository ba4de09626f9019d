package audit

import (
	"context"
	"errors"
	"time"
)

// waiter is one request that waits for its line to be written.
type waiter struct {
	encoder encoder
	line    []byte        // the entry's line, without number and hash
	since   time.Duration // when the wait began, measured from Log.started
	overdue bool          // the waiter was sent errHangs; guarded by Log.mu
	result  chan error    // capacity 1, so that the writer never blocks on a request

	// The writer sets these.
	end  int  // offset of the end of the line in the batch
	head Head // the head after this line
}

var errHangs = errors.New("audit file hangs")

// waiterFor returns a waiter with the encoded line of e. It needs no lock.
func (l *Log) waiterFor(now time.Time, e *Entry) *waiter {
	w, _ := l.waiters.Get().(*waiter)
	if w == nil {
		w = &waiter{result: make(chan error, 1)}
	}
	w.line = w.encoder.line(now, e)
	w.since = time.Since(l.started)
	return w
}

// notify sends the waiter its result, unless it already has one.
func (w *waiter) notify(result error) {
	select {
	case w.result <- result:
	default:
	}
}

// enqueue adds w to the next batch. l.mu is held. The caller then calls wakeWriter.
func (l *Log) enqueue(w *waiter) {
	l.pending = append(l.pending, w)
	l.stats.PendingBytes += len(w.line) + 1
	if l.deadlineTimer == nil {
		l.deadlineTimer = time.AfterFunc(l.cfg.Deadline, l.endOverdue)
	}
}

func (l *Log) wakeWriter() {
	select {
	case l.wake <- struct{}{}:
	default: // a signal is already pending
	}
}

// await reports whether the line of w was written in time.
func (l *Log) await(ctx context.Context, w *waiter) bool {
	var err error
	if done := ctx.Done(); done == nil {
		err = <-w.result
	} else {
		select {
		case err = <-w.result:
		case <-done:
			return len(w.result) > 0 && <-w.result == nil // the result may have arrived at the last moment
		}
	}
	if err == nil { // otherwise the writer may still hold w
		l.waiters.Put(w)
	}
	return err == nil
}

// endOverdue fails the waiters that have reached the deadline, and resets the timer for the next one.
// After a timeout, new requests fail at once until the writer returns. One timer serves all requests,
// because a timer and a select for each cost 0.9 µs under load.
func (l *Log) endOverdue() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, waiters := range []batch{l.writing, l.pending} {
		for _, w := range waiters {
			if left := w.since + l.cfg.Deadline - time.Since(l.started); left > 0 {
				l.deadlineTimer.Reset(left)
				return
			}
			if !w.overdue {
				w.overdue = true
				l.state.stalled = true
				l.stats.Stalls++
				l.logFailing("audit file hangs", nil)
				w.notify(errHangs)
			}
		}
	}
	l.deadlineTimer = nil
}

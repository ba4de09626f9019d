package audit

import (
	"context"
	"errors"
	"time"
)

// waiter is one request that waits for its line to be written.
type waiter struct {
	encoder encoder
	line    []byte        // without its end
	since   time.Duration // when it began to wait, from Log.started
	overdue bool          // it was told errHangs; guarded by Log.mu
	result  chan error    // holds one, so that the writer never waits for a request

	// The writer sets these.
	end  int  // offset of the end of its line in what is written
	head Head // of the log with its line
}

var errHangs = errors.New("audit file hangs")

// waiterFor formats the line of e. It needs no lock.
func (l *Log) waiterFor(now time.Time, e *Entry) *waiter {
	w, _ := l.waiters.Get().(*waiter)
	if w == nil {
		w = &waiter{result: make(chan error, 1)}
	}
	w.line, w.since = w.encoder.line(now, e), time.Since(l.started)
	return w
}

// tell ends the wait, unless it has a result already.
func (w *waiter) tell(result error) {
	select {
	case w.result <- result:
	default:
	}
}

// enqueue adds w to the next batch. l.mu is held. The caller then calls the writer.
func (l *Log) enqueue(w *waiter) {
	l.pending = append(l.pending, w)
	l.stats.PendingBytes += len(w.line) + 1
	if l.alarm == nil {
		l.alarm = time.AfterFunc(l.cfg.Deadline, l.endOverdue)
	}
}

func (l *Log) callWriter() {
	select {
	case l.wake <- struct{}{}:
	default: // it is called already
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
			return len(w.result) > 0 && <-w.result == nil // it may have come at the last moment
		}
	}
	if err == nil { // otherwise the writer may still hold w
		l.waiters.Put(w)
	}
	return err == nil
}

// endOverdue ends the waits that have reached the deadline, and sets the alarm for the next.
// Later requests do not wait at all, until the writer is back. One alarm serves all requests,
// because a timer and a select for each cost 0.9 µs under load.
func (l *Log) endOverdue() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, waiters := range []batch{l.writing, l.pending} {
		for _, w := range waiters {
			if left := w.since + l.cfg.Deadline - time.Since(l.started); left > 0 {
				l.alarm.Reset(left)
				return
			}
			if !w.overdue {
				w.overdue, l.state.stalled = true, true
				l.stats.Stalls++
				l.logFailing("audit file hangs", nil)
				w.tell(errHangs)
			}
		}
	}
	l.alarm = nil
}

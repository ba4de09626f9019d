package audit

import (
	"context"
	"time"
)

const (
	// maxLinesPerWindow is how many entries with the same limitKey get their own line within
	// limitWindow. Further entries are counted, and one line reports their number.
	maxLinesPerWindow = 10
	limitWindow       = 5 * time.Minute
	// maxLimitKeys bounds the tracked limitKeys. Beyond it, new callers share the limits of unauthenticated ones.
	maxLimitKeys = 1024
)

// limitKey identifies the entries that share a limit.
type limitKey struct{ by, action, outcome string }

// lineLimit counts the entries of one limitKey in the window that began at since.
type lineLimit struct {
	since      time.Time
	lines      int // entries that got their own line
	suppressed int // entries that were only counted
}

// WriteBounded is a rate-limited Write, for entries that anybody can cause at will, such as the
// refusal of an unauthenticated caller or a node's repeated request. by names the authenticated caller,
// or is "", so that no caller uses up the lines of another.
//
// alone reports whether the entry got its own line; only then should the caller log it elsewhere too.
// The number of the other entries is written within five minutes, or when the Log is closed.
func (l *Log) WriteBounded(ctx context.Context, by string, e *Entry) (alone bool, err error) {
	if l.Ended() {
		return false, ErrEnded
	}
	if !l.allowLine(limitKey{by, e.Action, e.Outcome}) {
		return false, nil
	}
	return true, l.Write(ctx, e)
}

// allowLine counts an entry with key k and reports whether it gets its own line.
func (l *Log) allowLine(k limitKey) bool {
	now := l.cfg.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.flushSuppressed(now, false)
	c := l.limits[k]
	if c == nil {
		if len(l.limits) >= maxLimitKeys {
			k.by = ""
		}
		if c = l.limits[k]; c == nil {
			if l.limits == nil {
				l.limits = map[limitKey]*lineLimit{}
			}
			c = &lineLimit{since: now}
			l.limits[k] = c
		}
	}
	if c.lines < maxLinesPerWindow {
		c.lines++
		return true
	}
	c.suppressed++
	return false
}

// flushSuppressed ends the windows that have expired, or all windows, and writes how many entries each
// has suppressed. Unless all is set, a window stays open while its count cannot be written. l.mu is held.
func (l *Log) flushSuppressed(now time.Time, all bool) {
	for k, c := range l.limits {
		if age := now.Sub(c.since); !all && age >= 0 && age < limitWindow {
			continue
		}
		if c.suppressed > 0 && !all && !l.ready(now) {
			continue
		}
		delete(l.limits, k)
		if c.suppressed == 0 {
			continue
		}
		e := &Entry{Principal: k.by, Action: k.action, Outcome: k.outcome, Times: c.suppressed}
		if l.cfg.File == nil {
			l.writeToRing(now, e)
			continue
		}
		l.enqueue(l.waiterFor(now, e)) // no request waits for the result
		l.wakeWriter()
	}
}

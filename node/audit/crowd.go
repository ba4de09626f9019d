package audit

import (
	"context"
	"time"
)

const (
	// crowdLines is how many entries of one kind have a line of their own within
	// crowdWindow; those beyond are counted, and one line tells how many.
	crowdLines  = 10
	crowdWindow = 5 * time.Minute
	// maxCrowds bounds the kinds that are told apart.
	maxCrowds = 1024
)

// kind is what entries of a crowd have in common.
type kind struct{ by, action, outcome string }

// crowd is what came of one kind since a moment.
type crowd struct {
	since time.Time
	lines int // of their own
	more  int // counted
}

// WriteBounded is Write for what anybody can cause as often as they like: a
// refusal of a stranger, a node that asks again and again. by is who it was, if
// that is certain, so that nobody uses up the lines of another; "" for
// strangers. alone reports whether the entry has a line of its own, and should
// be told elsewhere too. What is counted is written within five minutes, or
// when the Log is closed.
func (l *Log) WriteBounded(ctx context.Context, by string, e *Entry) (alone bool, err error) {
	if !l.hasLine(kind{by, e.Action, e.Outcome}) {
		return false, nil
	}
	return true, l.Write(ctx, e)
}

// hasLine reports whether one more of that kind has a line of its own.
func (l *Log) hasLine(k kind) bool {
	now := l.cfg.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tellCrowds(now, false)
	c := l.crowds[k]
	if c == nil {
		if len(l.crowds) >= maxCrowds {
			k.by = ""
		}
		if c = l.crowds[k]; c == nil {
			if l.crowds == nil {
				l.crowds = map[kind]*crowd{}
			}
			c = &crowd{since: now}
			l.crowds[k] = c
		}
	}
	if c.lines < crowdLines {
		c.lines++
		return true
	}
	c.more++
	return false
}

// tellCrowds writes how many came of each kind whose time is over, or of all,
// and forgets them. What can't be written now is counted on. l.mu is held.
func (l *Log) tellCrowds(now time.Time, all bool) {
	for k, c := range l.crowds {
		if age := now.Sub(c.since); !all && age >= 0 && age < crowdWindow {
			continue
		}
		if c.more > 0 && !all && !l.ready(now) {
			continue
		}
		delete(l.crowds, k)
		if c.more == 0 {
			continue
		}
		e := &Entry{Principal: k.by, Action: k.action, Outcome: k.outcome, Times: c.more}
		if l.cfg.File == nil {
			l.keep(now, e)
			continue
		}
		l.enqueue(l.waiterFor(now, e)) // nobody waits
		l.callWriter()
	}
}

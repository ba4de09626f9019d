package client

import (
	"sync"
	"time"
)

const (
	forgetLatencyAfter = 30 * time.Second
	usualWaitEvery     = 40 // reads; with five slow nodes, they add a tenth to the requests
)

// latency remembers how long the last small read took, so that slow nodes get few second attempts.
type latency struct {
	mu       sync.Mutex
	reads    int
	last     time.Duration
	measured time.Time
}

// wait counts a read, and returns how long it should wait for one node before it asks another. 0 means the usual time.
func (l *latency) wait() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reads++
	if l.reads%usualWaitEvery == 0 || time.Since(l.measured) > forgetLatencyAfter {
		return 0
	}
	return 2 * l.last
}

func (l *latency) measure(took time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.last = took
	l.measured = time.Now()
}

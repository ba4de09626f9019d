package client

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	forgetLatencyAfter = 30 * time.Second
	usualWaitEvery     = 40 // reads; with five slow nodes, they add a tenth to the requests
	recentReads        = 8
	quickRead          = pageShare / 2
)

// latency remembers how long the last small reads took, so that slow nodes get few second attempts.
type latency struct {
	reads atomic.Int64

	mu       sync.Mutex
	recent   [recentReads]time.Duration // newest first
	measured time.Time
}

// wait counts a read, and returns how long it should wait for one node before it asks another. 0 means the usual time.
func (l *latency) wait() time.Duration {
	if l.reads.Add(1)%usualWaitEvery == 0 {
		return 0
	}
	return l.slowWait()
}

// slowWait returns twice the time of the last read, or of the second slowest if that is more.
func (l *latency) slowWait() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.measured) > forgetLatencyAfter {
		clear(l.recent[:])
	}
	sorted := l.recent
	slices.Sort(sorted[:])
	return 2 * max(l.recent[0], sorted[recentReads-2])
}

// measure notes the time of a read. Two quick ones in a row show that the nodes are no longer slow.
func (l *latency) measure(took time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if max(took, l.recent[0]) < quickRead {
		clear(l.recent[:])
	}
	copy(l.recent[1:], l.recent[:])
	l.recent[0] = took
	l.measured = time.Now()
}

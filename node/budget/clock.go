package budget

import (
	"sync"
	"sync/atomic"
	"time"
)

// clock reads the uptime for requests. That is a system call, which costs 1 µs under load. So one
// reading serves as long as Go's monotonic clock and the wall clock both stay in the same
// millisecond. A sleep of the machine moves the wall clock.
type clock struct {
	uptime  func() time.Duration
	started time.Time

	mu              sync.Mutex
	moment, reading atomic.Int64
}

// now returns a time that is not before the uptime, and at most a millisecond after it.
func (c *clock) now() time.Duration {
	wall := time.Now()
	if moment := wall.Sub(c.started).Milliseconds()<<42 ^ wall.UnixMilli(); c.moment.Load() != moment {
		c.mu.Lock()
		c.reading.Store(int64(c.uptime()))
		c.moment.Store(moment)
		c.mu.Unlock()
	}
	return time.Duration(c.reading.Load()) + time.Millisecond
}

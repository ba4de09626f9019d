package api

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// presenceTime is how long a principal counts as present after its last request.
const presenceTime = 250 * time.Millisecond

// cores lets the principals take turns for the processor (DESIGN.md, "Turns for the processor").
// It is safe for concurrent use.
type cores struct {
	count int // of the processor
	base  time.Time

	latest      atomic.Pointer[principal] // who sent the latest request
	sharedUntil atomic.Int64              // nanoseconds since base

	mu      sync.Mutex
	running int
	clock   uint64 // counts the turns
	waiting []*coreWaiter
}

// coreWaiter is a request that waits for a core.
type coreWaiter struct {
	owner   *principal
	arrived time.Time
	large   bool
	ready   chan struct{} // closed when its turn begins
}

// newCores returns the turns for a processor with that many cores.
func newCores(count int) *cores { return &cores{count: count, base: time.Now()} }

// note records that a request of p has arrived. While p is the only caller, it writes at most once a millisecond,
// because each store takes the cache line away from the other cores.
func (c *cores) note(p *principal, arrived time.Time) {
	until := int64(arrived.Sub(c.base) + presenceTime)
	if until-p.presentUntil.Load() > int64(time.Millisecond) {
		p.presentUntil.Store(until)
	}
	if c.latest.Load() == p {
		return
	}
	if other := c.latest.Swap(p); other != nil {
		c.sharedUntil.Store(other.presentUntil.Load())
	}
}

// shared reports whether several principals are present.
func (c *cores) shared() bool { return int64(time.Since(c.base)) < c.sharedUntil.Load() }

// limit returns how many turns may run, including that of w.
func (c *cores) limit(w *coreWaiter) int {
	if w.large && c.shared() {
		return max(1, c.count*3/4)
	}
	return 2 * c.count // no core is idle during a write of the audit log
}

// acquire waits for a turn, and reports whether it has begun before the timeout.
func (c *cores) acquire(w *coreWaiter, timeout time.Duration) bool {
	w.ready = make(chan struct{})
	c.mu.Lock()
	c.waiting = append(c.waiting, w)
	c.dispatch()
	c.mu.Unlock()
	select {
	case <-w.ready:
		return true
	case <-time.After(timeout):
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	stillWaited := c.dequeue(w)
	c.dispatch()
	return !stillWaited
}

// release ends a turn.
func (c *cores) release() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running--
	c.dispatch()
}

// dispatch begins as many turns as the limit allows. c.mu is held.
func (c *cores) dispatch() {
	for len(c.waiting) > 0 {
		w := slices.MinFunc(c.waiting, compareWaiters)
		if c.running >= c.limit(w) {
			return
		}
		c.dequeue(w)
		c.running++
		c.clock++
		w.owner.lastCore = c.clock
		close(w.ready)
	}
}

// compareWaiters puts first the oldest request of the principal whose last turn is longest ago.
func compareWaiters(a, b *coreWaiter) int {
	if order := cmp.Compare(a.owner.lastCore, b.owner.lastCore); order != 0 {
		return order
	}
	return a.arrived.Compare(b.arrived)
}

// dequeue removes w from the queue, and reports whether it was there. c.mu is held.
func (c *cores) dequeue(w *coreWaiter) bool {
	i := slices.Index(c.waiting, w)
	if i >= 0 {
		c.waiting = slices.Delete(c.waiting, i, i+1)
	}
	return i >= 0
}

package securemem

import (
	"context"
	"fmt"
	"slices"

	"cloakroom"
)

var errDeadlock = fmt.Errorf("only waiting requests could free the memory: %w", cloakroom.ErrOverloaded)

// waiter is a queued call of Get or More. ready is closed when leaf or err is set.
type waiter struct {
	demand
	leaf  int32
	err   error
	ready chan struct{}
}

func (w *waiter) answered() bool { return w.leaf != none || w.err != nil }

// enqueue adds a waiter, which may be answered at once. p.mu is held.
func (p *Pool) enqueue(d demand) *waiter {
	w := &waiter{demand: d, leaf: none, ready: make(chan struct{})}
	if d.first {
		p.waiting = append(p.waiting, w)
	} else {
		p.waitingMore = append(p.waitingMore, w)
	}
	p.countWait(d.account, 1)
	p.serve()
	return w
}

// countWait changes the number of an account's queued calls. It also updates p.stalled, the bytes of the common zone
// that waiting requests hold, by which [Pool.serve] detects a deadlock. p.mu is held.
func (p *Pool) countWait(a *Account, change int) {
	if a == nil {
		return
	}
	if a.waits > 0 {
		p.stalled -= a.held[commonZone]
	}
	a.waits += change
	if a.waits > 0 {
		p.stalled += a.held[commonZone]
	}
}

// answer ends a wait with a block or an error. p.mu is held, and the caller then calls dropAnswered.
func (p *Pool) answer(w *waiter, leaf int32, err error) {
	w.leaf = leaf
	w.err = err
	p.countWait(w.account, -1)
	close(w.ready)
}

func (p *Pool) dropAnswered() {
	p.waiting = slices.DeleteFunc(p.waiting, (*waiter).answered)
	p.waitingMore = slices.DeleteFunc(p.waitingMore, (*waiter).answered)
}

// giveUp refuses w, unless it has been answered in the meantime.
func (p *Pool) giveUp(ctx context.Context, w *waiter) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if w.answered() {
		return
	}
	p.refused++
	p.answer(w, none, fmt.Errorf("%w: %w", cloakroom.ErrOverloaded, context.Cause(ctx)))
	p.dropAnswered()
	p.serve() // the next waiter may need less than w did
}

// serve gives free blocks to waiters in order, first to the callers of More. p.mu is held.
func (p *Pool) serve() {
	if len(p.waiting)+len(p.waitingMore) == 0 {
		return
	}
	next := true
	for _, queue := range [...][]*waiter{p.waitingMore, p.waiting} {
		for _, w := range queue {
			if leaf, ok := p.tryAlloc(w.demand, next); ok {
				p.answer(w, leaf, nil)
			} else {
				next = false
			}
		}
	}
	p.dropAnswered()
	for p.stalled > 0 && p.stalled == p.zones[commonZone].inUse {
		p.breakDeadlock()
		p.dropAnswered()
	}
}

// breakDeadlock is for the moment when all that is used of the common zone belongs to waiting requests. It serves
// one of them out of order, from any zone. If none fits, it refuses the latest, which then frees its buffers.
func (p *Pool) breakDeadlock() {
	var latest *waiter
	for _, w := range slices.Concat(p.waiting, p.waitingMore) {
		if w.account == nil || w.account.held[commonZone] == 0 {
			continue
		}
		for _, zone := range [...]int{commonZone, reserveZone} {
			if leaf, ok := p.allocIn(zone, w.demand); ok {
				p.answer(w, leaf, nil)
				return
			}
		}
		latest = w
	}
	p.refused++
	p.answer(latest, none, errDeadlock)
}

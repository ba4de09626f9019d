// Package bell wakes goroutines that wait for a condition, without polling and without losing a wake-up.
// It is like sync.Cond's Broadcast, but a waiter gets a channel that it can use in a select:
//
//	for {
//		changed := b.Wait()
//		if condition() {
//			return nil
//		}
//		select {
//		case <-changed:
//		case <-ctx.Done():
//			return ctx.Err()
//		}
//	}
//
// Code that changes the condition calls [Bell.Ring] afterwards. A Bell is safe for concurrent use.
package bell

import "sync"

// Bell broadcasts a wake-up to all waiters. The zero value is ready to use.
//
// Get the channel from Wait before checking the condition, so that a Ring in between is not lost.
type Bell struct {
	mu sync.Mutex
	ch chan struct{} // nil if Wait was not called since the last Ring
}

// Wait returns a channel that the next Ring closes. It does not block.
func (b *Bell) Wait() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ch == nil {
		b.ch = make(chan struct{})
	}
	return b.ch
}

// Ring wakes all waiters.
func (b *Bell) Ring() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ch != nil {
		close(b.ch)
		b.ch = nil
	}
}

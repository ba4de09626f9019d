// Package notify wakes goroutines that wait for a condition, without polling and without losing a wake-up.
// It is like sync.Cond's Broadcast, but a waiter gets a channel that it can use in a select:
//
//	for {
//		changed := n.Wait()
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
// Code that changes the condition calls [Notifier.Notify] afterwards. A Notifier is safe for concurrent use.
package notify

import "sync"

// Notifier broadcasts a wake-up to all waiters. The zero value is ready to use.
//
// Get the channel from Wait before checking the condition, so that a Notify in between is not lost.
type Notifier struct {
	mu sync.Mutex
	ch chan struct{} // nil if Wait was not called since the last Notify
}

// Wait returns a channel that the next Notify closes. It does not block.
func (n *Notifier) Wait() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ch == nil {
		n.ch = make(chan struct{})
	}
	return n.ch
}

// Notify wakes all waiters.
func (n *Notifier) Notify() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ch != nil {
		close(n.ch)
		n.ch = nil
	}
}

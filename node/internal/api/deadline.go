package api

import (
	"context"
	"sync"
	"time"

	"cloakroom/securemem"
)

// deadline is a context that ends at a given time or with its parent. It creates its timer at the first call of
// Done, which most requests never make.
type deadline struct {
	parent  context.Context
	at      time.Time
	account *securemem.Account
	core    *coreTurn // may be nil

	mu     sync.Mutex
	timed  context.Context // nil until Done is called
	cancel context.CancelFunc
}

func (d *deadline) Deadline() (time.Time, bool) { return d.at, true }

// shorten moves the deadline to an earlier time, unless Done has been called.
func (d *deadline) shorten(at time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.timed == nil && at.Before(d.at) {
		d.at = at
	}
}

// waitedFor reports whether Done has been called. Deriving a cancelable context calls it too.
func (d *deadline) waitedFor() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.timed != nil
}

// Done also ends the turn for a core, because every wait for memory or for another node calls it.
func (d *deadline) Done() <-chan struct{} {
	d.core.leave()
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.timed == nil {
		d.timed, d.cancel = context.WithDeadlineCause(d.parent, d.at, context.DeadlineExceeded)
	}
	return d.timed.Done()
}

func (d *deadline) Err() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.timed != nil {
		return d.timed.Err()
	}
	if err := d.parent.Err(); err != nil {
		return err
	}
	if !time.Now().Before(d.at) {
		return context.DeadlineExceeded
	}
	return nil
}

// Value delegates to the timed context once that exists, so that a child context can attach to its cancellation
// without a goroutine.
func (d *deadline) Value(key any) any {
	if _, asked := key.(securemem.AccountKey); asked {
		return d.account
	}
	d.mu.Lock()
	ctx := d.timed
	d.mu.Unlock()
	if ctx == nil {
		ctx = d.parent
	}
	return ctx.Value(key)
}

// end releases the timer.
func (d *deadline) end() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.cancel != nil {
		d.cancel()
	}
}

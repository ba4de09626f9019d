// Package views holds a node's newest view of the directory, together with the lease that lets the
// view authorize requests. The local directory replica calls [Store.Publish], the renewal of the lease
// calls [Store.Extend], and everything else reads [Store.Current]. A Store is safe for concurrent use.
package views

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/notify"
	"cloakroom/cluster/lease"
)

// Leased is a view of the directory together with its lease. The view is immutable. Until grows as
// the lease is renewed, but stops growing once a newer view is published: a request is bound to the
// lease of the view that authorized it.
type Leased struct {
	*directory.View
	until lease.Holder
}

// Until returns the uptime at which the view's lease expires. After that, a newer view may
// have been acknowledged elsewhere, and this one must not authorize requests. On a node without a
// network the lease never expires.
func (s *Leased) Until() time.Duration { return s.until.Until() }

// Forever is the end of the view lease on a node without a network.
const Forever = time.Duration(math.MaxInt64)

// Store holds the newest view of the directory that this node has seen. A new directory replica passes
// through older views while it catches up; those are not published.
type Store struct {
	current atomic.Pointer[Leased] // never nil
	changed notify.Notifier

	mu sync.Mutex // serializes changes, since two local directory replicas may overlap
	// ended is the uptime at which this node last saw an incarnation end, or skipped epochs in
	// which one may have ended, as it does when it receives a snapshot.
	ended time.Duration

	suspended bool // no view gets a lease
}

// New returns views that hold an empty view, whose lease ends at until: forever, or 0.
func New(until time.Duration) *Store {
	v := &Store{ended: -Forever / 2} // long ago
	none := &Leased{View: directory.New().Load()}
	none.until.Extend(until)
	v.current.Store(none)
	return v
}

// Current returns the newest view. The pointer stays the same until a newer view is published.
func (v *Store) Current() *Leased { return v.current.Load() }

// Changed returns a channel that is closed when Current changes.
func (v *Store) Changed() <-chan struct{} { return v.changed.Wait() }

// Publish makes view the current one, if it is newer.
func (v *Store) Publish(view *directory.View, now time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if old := v.current.Load(); view.Epoch > old.Epoch {
		if view.Epoch > old.Epoch+1 || endsIncarnation(old.View, view) {
			v.ended = now
		}
		leased := &Leased{View: view}
		leased.until.Extend(old.Until()) // a lease on a view also covers all newer views
		v.current.Store(leased)
		v.changed.Notify()
	}
}

// endsIncarnation reports whether an incarnation that is registered in old has ended in next.
func endsIncarnation(old, next *directory.View) bool {
	return slices.ContainsFunc(old.Nodes, func(was directory.NodeInfo) bool {
		now, _ := next.Node(was.Name)
		return was.Active() && (!now.Active() || now.Incarnation != was.Incarnation)
	})
}

// LastEnd returns the latest uptime at which an incarnation may have ended.
func (v *Store) LastEnd() time.Duration {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.ended
}

// Await waits until fine returns true for the current view.
func (v *Store) Await(ctx context.Context, fine func(*directory.View) bool) error {
	for {
		wake := v.changed.Wait()
		if fine(v.current.Load().View) {
			return nil
		}
		select {
		case <-wake:
		case <-ctx.Done():
			return fmt.Errorf("wait for the directory: %w", ctx.Err())
		}
	}
}

// Extend extends the lease of the current view to until, if the view has reached epoch.
func (v *Store) Extend(epoch uint64, until time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if leased := v.current.Load(); leased.Epoch >= epoch && !v.suspended {
		leased.until.Extend(until)
	}
}

// Suspend ends the lease of the view and prevents new ones if on is set. Otherwise it allows them again.
func (v *Store) Suspend(on bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if on && !v.suspended {
		v.current.Store(&Leased{View: v.current.Load().View})
		v.changed.Notify()
	}
	v.suspended = on
}

// Reset returns to the empty view. The views of an old copy may have higher epochs than the cluster's.
func (v *Store) Reset() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.current.Store(&Leased{View: directory.New().Load()})
}

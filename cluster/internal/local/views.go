package local

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/lease"
	"cloakroom/cluster/internal/notify"
)

// LeasedView is a view of the directory together with its lease. The view is immutable. Until grows as
// the lease is renewed, but stops growing once a newer view is published: a request is bound to the
// lease of the view that authorized it.
type LeasedView struct {
	*directory.View
	until lease.Holder
}

// Until returns the uptime at which the view's lease expires. After that, a newer view may
// have been acknowledged elsewhere, and this one must not authorize requests. On a node without a
// network the lease never expires.
func (s *LeasedView) Until() time.Duration { return s.until.Until() }

// Forever is the end of the view lease on a node without a network.
const Forever = time.Duration(math.MaxInt64)

// Views holds the newest view of the directory that this node has seen. A new directory replica passes
// through older views while it catches up; those are not published.
type Views struct {
	current atomic.Pointer[LeasedView] // never nil
	changed notify.Notifier

	mu sync.Mutex // serializes changes, since two local directory replicas may overlap
	// ended is the uptime at which this node last saw an incarnation end, or skipped epochs in
	// which one may have ended, as it does when it receives a snapshot.
	ended time.Duration

	suspended bool // no view gets a lease
}

// newViews returns views that hold an empty view, whose lease ends at until: forever, or 0.
func newViews(until time.Duration) *Views {
	v := &Views{ended: -Forever / 2} // long ago
	none := &LeasedView{View: directory.New().Load()}
	none.until.Extend(until)
	v.current.Store(none)
	return v
}

// Current returns the newest view. The pointer stays the same until a newer view is published.
func (v *Views) Current() *LeasedView { return v.current.Load() }

// Changed returns a channel that is closed when Current changes.
func (v *Views) Changed() <-chan struct{} { return v.changed.Wait() }

// Publish makes view the current one, if it is newer.
func (v *Views) Publish(view *directory.View, now time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if old := v.current.Load(); view.Epoch > old.Epoch {
		if view.Epoch > old.Epoch+1 || endsIncarnation(old.View, view) {
			v.ended = now
		}
		leased := &LeasedView{View: view}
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
func (v *Views) LastEnd() time.Duration {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.ended
}

// Await waits until fine returns true for the current view.
func (v *Views) Await(ctx context.Context, fine func(*directory.View) bool) error {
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
func (v *Views) Extend(epoch uint64, until time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if leased := v.current.Load(); leased.Epoch >= epoch && !v.suspended {
		leased.until.Extend(until)
	}
}

// Suspend ends the lease of the view and prevents new ones if on is set. Otherwise it allows them again.
func (v *Views) Suspend(on bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if on && !v.suspended {
		v.current.Store(&LeasedView{View: v.current.Load().View})
		v.changed.Notify()
	}
	v.suspended = on
}

// Reset returns to the empty view, after an old copy of the folder was discarded. The copy's views may have higher epochs than
// the cluster's, which Publish would then ignore.
func (v *Views) Reset() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.current.Store(&LeasedView{View: directory.New().Load()})
}

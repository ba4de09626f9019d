package cluster

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom/cluster/bell"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/lease"
)

// LeasedView is a view of the directory together with its lease. The view is immutable. Until grows as
// the lease is renewed, but stops growing once a newer view is published: a request is bound to the
// lease of the view that authorized it.
type LeasedView struct {
	*directory.View
	until lease.Holder
}

// Until returns the [Config.Uptime] at which the view's lease expires. After that, a newer view may
// have been acknowledged elsewhere, and this one must not authorize requests. On a node without a
// network the lease never expires.
func (s *LeasedView) Until() time.Duration { return s.until.Until() }

// forever is the end of the view lease on a node without a network.
const forever = time.Duration(math.MaxInt64)

// views holds the newest view of the directory that this node has seen. A new directory replica passes
// through older views while it catches up; those are not published.
type views struct {
	current atomic.Pointer[LeasedView] // never nil
	changed bell.Bell

	mu sync.Mutex // serializes changes, since two local directory replicas may overlap
	// ended is the uptime at which this node last saw an incarnation end, or skipped epochs in
	// which one may have ended, as it does when it receives a snapshot.
	ended time.Duration

	suspended bool // no view gets a lease
}

// newViews returns views that hold an empty view, whose lease ends at until: forever, or 0.
func newViews(until time.Duration) *views {
	v := &views{ended: -forever / 2} // long ago
	none := &LeasedView{View: directory.New().Load()}
	none.until.Extend(until)
	v.current.Store(none)
	return v
}

// publish makes view the current one, if it is newer.
func (v *views) publish(view *directory.View, now time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if old := v.current.Load(); view.Epoch > old.Epoch {
		if view.Epoch > old.Epoch+1 || endsIncarnation(old.View, view) {
			v.ended = now
		}
		shown := &LeasedView{View: view}
		shown.until.Extend(old.Until()) // a lease on a view also covers all newer views
		v.current.Store(shown)
		v.changed.Ring()
	}
}

// endsIncarnation reports whether an incarnation that is registered in old has ended in next.
func endsIncarnation(old, next *directory.View) bool {
	return slices.ContainsFunc(old.Nodes, func(was directory.NodeInfo) bool {
		now, _ := next.Node(was.Name)
		return was.Active() && (!now.Active() || now.Incarnation != was.Incarnation)
	})
}

// lastEnd returns the latest uptime at which an incarnation may have ended.
func (v *views) lastEnd() time.Duration {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.ended
}

// await waits until fine returns true for the current view.
func (v *views) await(ctx context.Context, fine func(*directory.View) bool) error {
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

// extend extends the lease of the current view to until, if the view has reached epoch.
func (v *views) extend(epoch uint64, until time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if shown := v.current.Load(); shown.Epoch >= epoch && !v.suspended {
		shown.until.Extend(until)
	}
}

// suspend ends the lease of the view and prevents new ones if on is set. Otherwise it allows them again.
func (v *views) suspend(on bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if on && !v.suspended {
		v.current.Store(&LeasedView{View: v.current.Load().View})
		v.changed.Ring()
	}
	v.suspended = on
}

// reset returns to the empty view. The views of an old copy may have higher epochs than the cluster's.
func (v *views) reset() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.current.Store(&LeasedView{View: directory.New().Load()})
}

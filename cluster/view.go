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

// Shown is a view of the directory and until when requests may be decided by it. The view
// is immutable; Until changes as its lease is renewed, and no more once a newer
// view is shown: what was decided by a view is held to the leases of that view.
type Shown struct {
	*directory.View
	until lease.Holder
}

// Until returns until when, by [Config.Uptime], requests may be decided by the
// view: from that moment on a newer one may be in force elsewhere, and whoever
// was told so must not meet the older. A node that is alone has no such moment.
func (s *Shown) Until() time.Duration { return s.until.Until() }

// forever is until when the view of a node that is alone may decide requests.
const forever = time.Duration(math.MaxInt64)

// views is the newest view of the directory that this node has seen. A
// replica of the directory that is made anew and catches up goes through older
// ones; they are not shown.
type views struct {
	current atomic.Pointer[Shown] // never nil
	changed bell.Bell

	mu sync.Mutex // publish and extend: two lives of the directory may overlap
	// ended is when this node last saw the life of a node end, or may have missed
	// one that did, since it was sent a whole directory.
	ended time.Duration

	suspended bool // no view gets a lease
}

// newViews returns an empty view. until is how long any may decide requests without
// a lease: for ever, or not at all.
func newViews(until time.Duration) *views {
	v := &views{ended: -forever / 2} // long ago
	none := &Shown{View: directory.New().Load()}
	none.until.Extend(until)
	v.current.Store(none)
	return v
}

// publish shows a view if it is newer.
func (v *views) publish(view *directory.View, now time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if old := v.current.Load(); view.Epoch > old.Epoch {
		if view.Epoch > old.Epoch+1 || endsIncarnation(old.View, view) {
			v.ended = now
		}
		shown := &Shown{View: view}
		shown.until.Extend(old.Until()) // a lease of a view is one of all newer
		v.current.Store(shown)
		v.changed.Ring()
	}
}

// ends reports whether a registered life of a node is over with the next view.
func endsIncarnation(old, next *directory.View) bool {
	return slices.ContainsFunc(old.Nodes, func(was directory.NodeInfo) bool {
		now, _ := next.Node(was.Name)
		return was.Seated() && (!now.Seated() || now.Life != was.Life)
	})
}

// lastEnd returns the latest moment at which a life may have ended.
func (v *views) lastEnd() time.Duration {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.ended
}

// await waits until a view is fine.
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

// extend notes that a view that has epoch may decide requests until then.
func (v *views) extend(epoch uint64, until time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if shown := v.current.Load(); shown.Epoch >= epoch && !v.suspended {
		shown.until.Extend(until)
	}
}

// suspend ends the lease of the view and lets it have no other, or lifts that ban.
func (v *views) suspend(on bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if on && !v.suspended {
		v.current.Store(&Shown{View: v.current.Load().View})
		v.changed.Ring()
	}
	v.suspended = on
}

// forget goes back to the empty view. The views of an old copy may have higher epochs than the
// cluster's.
func (v *views) reset() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.current.Store(&Shown{View: directory.New().Load()})
}

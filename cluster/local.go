package cluster

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"math"
	"sync/atomic"
	"time"

	"cloakroom/cluster/bell"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/replica"
)

// local holds the facts about this node that every component needs: its configuration,
// incarnation, clocks and view of the directory.
type local struct {
	cfg        Config
	life       string        // incarnation ID, new at every start
	bootNumber atomic.Uint64 // see boot

	views    *views
	diskView atomic.Pointer[directory.View] // see latestView; nil if there is none or it is no longer needed

	history     atomic.Pointer[folderHistory] // never nil
	historyLock chan struct{}                 // capacity 1; held during a change of the history
	wrote       atomic.Bool                   // a shard has stored a write since the diskReporter last checked

	ticks     bell.Bell    // rings once a second
	tickCount atomic.Int64 // ticks since the start

	leaving        atomic.Bool     // this node is stopping, and accepts no leadership
	ctx            context.Context // ends with Close and Kill
	cancel         context.CancelFunc
	superseded     context.Context // ends when this node meets a node from a newer recovery
	markSuperseded context.CancelFunc
}

// newLocal begins a new incarnation of the node.
func newLocal(cfg Config) (*local, error) {
	life, err := newLife(cfg.Rand)
	if err != nil {
		return nil, err
	}
	if cfg.Disk != nil {
		network := *cfg.Network
		network.Boot = cfg.Disk.Boot
		cfg.Network = &network
	}
	lo := &local{cfg: cfg, life: life, historyLock: make(chan struct{}, 1)}
	lo.history.Store(&folderHistory{Format: historyFormat})
	lo.loadHistory()
	if lo.alone() {
		lo.views = newViews(forever)
	} else {
		lo.views = newViews(0)
		lo.bootNumber.Store(cfg.Network.Boot)
	}
	lo.ctx, lo.cancel = context.WithCancel(context.Background())
	lo.superseded, lo.markSuperseded = context.WithCancel(context.Background())
	return lo, nil
}

// alone reports whether the cluster is this process alone, without a port.
func (lo *local) alone() bool { return lo.cfg.Network == nil }

// isFounder reports whether this node is to found the cluster.
func (lo *local) isFounder() bool {
	if lo.cfg.Disk != nil {
		return !lo.cfg.Disk.Returning
	}
	return lo.alone() || len(lo.cfg.Network.Seeds) == 0
}

// Incarnation returns the ID of this incarnation, which is new at every start of the node.
func (lo *local) Incarnation() string { return lo.life }

// boot returns the boot number of this start, or 0 if the node has no folder.
func (lo *local) boot() uint64 { return lo.bootNumber.Load() }

// Superseded reports whether this node has met a node from a newer recovery.
func (lo *local) Superseded() bool { return lo.superseded.Err() != nil }

// freeDisk returns the free bytes in this node's folder, or math.MaxUint64 if that is unknown.
func (lo *local) freeDisk() uint64 {
	if lo.cfg.Disk == nil {
		return math.MaxUint64
	}
	free, err := lo.cfg.Disk.FS.Free(lo.cfg.Disk.Dir)
	if err != nil {
		return math.MaxUint64
	}
	return free
}

// Directory returns the newest view of the directory. It is immutable.
func (lo *local) Directory() *directory.View { return lo.views.current.Load().View }

// LeasedView returns the newest view of the directory with its lease. The pointer stays the same until
// a newer view is published.
func (lo *local) LeasedView() *LeasedView { return lo.views.current.Load() }

// ViewChanged returns a channel that is closed when a newer view is published.
func (lo *local) ViewChanged() <-chan struct{} { return lo.views.changed.Wait() }

// latestView returns this node's view or, if that is newer, the directory as replayed from the log
// on disk, which may include uncommitted entries.
func (lo *local) latestView() *directory.View {
	view := lo.Directory()
	if recalled := lo.diskView.Load(); recalled != nil && recalled.Epoch > view.Epoch {
		return recalled
	}
	return view
}

// isRegisteredIn reports whether v lists this incarnation of the node.
func (lo *local) isRegisteredIn(v *directory.View) bool {
	n, ok := v.Node(lo.cfg.Node)
	return ok && n.Incarnation == lo.life
}

// publish makes view this node's current view, if it is newer.
func (lo *local) publish(view *directory.View) { lo.views.publish(view, lo.uptime()) }

// awaitEpoch waits until this node's view has reached epoch.
func (lo *local) awaitEpoch(ctx context.Context, epoch uint64) error {
	return lo.views.await(ctx, func(v *directory.View) bool { return v.Epoch >= epoch })
}

// uptime reads the clock that measures leases.
func (lo *local) uptime() time.Duration { return lo.cfg.Uptime() }

// leaseLength returns the length of a read lease, which is the same on all nodes. It is 0 until
// this node has a view.
func (lo *local) leaseLength() time.Duration {
	return time.Duration(lo.Directory().Settings.LeaseMillis) * time.Millisecond
}

// viewLeaseFactor is the length of a view lease in read leases: 30 s for read leases of 3 s.
// Both lengths are fixed when the cluster is founded.
const viewLeaseFactor = 10

// viewLength returns the length of a view lease.
func (lo *local) viewLength() time.Duration { return viewLeaseFactor * lo.leaseLength() }

// newIdentity returns a random replica ID and virtual address.
func newIdentity(rand io.Reader) (replica.Identity, error) {
	name, err := randomHex(rand)
	if err != nil {
		return replica.Identity{}, fmt.Errorf("make replica identity: %w", err)
	}
	return replica.Identity{ID: "r-" + name, Addr: "at-" + name}, nil
}

// newLife returns a random incarnation ID.
func newLife(rand io.Reader) (string, error) {
	life, err := randomHex(rand)
	if err != nil {
		return "", fmt.Errorf("draw life of node: %w", err)
	}
	return life, nil
}

// randomHex returns 32 random hex digits.
func randomHex(rand io.Reader) (string, error) {
	var b [16]byte
	if _, err := io.ReadFull(rand, b[:]); err != nil {
		return "", err
	}
	return hex.EncodeToString(b[:]), nil
}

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

// local is what every part knows of this node: its configuration, its life, its clocks and
// its view of the directory.
type local struct {
	cfg        Config
	life       string        // new at every start
	bootNumber atomic.Uint64 // see boot

	views    *views
	diskView atomic.Pointer[directory.View] // see known; nil: nothing, or not needed any more

	history     atomic.Pointer[folderHistory] // never nil
	historyLock chan struct{}                 // cap 1: held during a change
	wrote       atomic.Bool                   // a shard has stored something since the last count

	ticks     bell.Bell    // rings once a second
	tickCount atomic.Int64 // how often

	leaving        atomic.Bool     // this node is about to end, and takes no lead
	ctx            context.Context // ends with Close and Kill
	cancel         context.CancelFunc
	superseded     context.Context // ends when this node meets one of a newer recovery
	markSuperseded context.CancelFunc
}

// newLocal begins a life of the node.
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

// founds reports whether this node is to found the cluster.
func (lo *local) isFounder() bool {
	if lo.cfg.Disk != nil {
		return !lo.cfg.Disk.Returning
	}
	return lo.alone() || len(lo.cfg.Network.Seeds) == 0
}

// Life returns what tells this start of the node from all others.
func (lo *local) Life() string { return lo.life }

// boot is the number of this start, 0 without a folder.
func (lo *local) boot() uint64 { return lo.bootNumber.Load() }

// Superseded reports whether this node has met one of a newer recovery.
func (lo *local) Superseded() bool { return lo.superseded.Err() != nil }

// room returns how many bytes are free in this node's folder.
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

// Shown returns the newest view of the directory with its lease. It is the same
// pointer until a newer view is shown.
func (lo *local) Shown() *Shown { return lo.views.current.Load() }

// News returns a channel that is closed when a newer view is shown.
func (lo *local) News() <-chan struct{} { return lo.views.changed.Wait() }

// known is the newest this node knows of the directory: its view, or before it
// has one what the log on disk recalls.
func (lo *local) latestView() *directory.View {
	view := lo.Directory()
	if recalled := lo.diskView.Load(); recalled != nil && recalled.Epoch > view.Epoch {
		return recalled
	}
	return view
}

// shows reports whether a view shows this life of the node.
func (lo *local) isRegisteredIn(v *directory.View) bool {
	n, ok := v.Node(lo.cfg.Node)
	return ok && n.Life == lo.life
}

// publish shows a view of the directory.
func (lo *local) publish(view *directory.View) { lo.views.publish(view, lo.uptime()) }

// awaitEpoch waits until the view shown here has come to epoch.
func (lo *local) awaitEpoch(ctx context.Context, epoch uint64) error {
	return lo.views.await(ctx, func(v *directory.View) bool { return v.Epoch >= epoch })
}

// uptime is the clock that leases are measured by.
func (lo *local) uptime() time.Duration { return lo.cfg.Uptime() }

// leaseLength returns L, one number for the whole cluster; 0 before the
// directory is known.
func (lo *local) leaseLength() time.Duration {
	return time.Duration(lo.Directory().Settings.LeaseMillis) * time.Millisecond
}

// viewLeaseFactor is how many read leases the lease of a view is long: 30 s where
// those are of 3. Like theirs its length is fixed when the cluster is founded.
const viewLeaseFactor = 10

// viewLength returns how long the lease of a view is.
func (lo *local) viewLength() time.Duration { return viewLeaseFactor * lo.leaseLength() }

// newIdentity makes up a name and a virtual address that nobody had before.
func newIdentity(rand io.Reader) (replica.Identity, error) {
	name, err := randomHex(rand)
	if err != nil {
		return replica.Identity{}, fmt.Errorf("make replica identity: %w", err)
	}
	return replica.Identity{ID: "r-" + name, Addr: "at-" + name}, nil
}

// newLife makes up what tells this start of the node from all others.
func newLife(rand io.Reader) (string, error) {
	life, err := randomHex(rand)
	if err != nil {
		return "", fmt.Errorf("draw life of node: %w", err)
	}
	return life, nil
}

// draw returns 32 random hex digits.
func randomHex(rand io.Reader) (string, error) {
	var b [16]byte
	if _, err := io.ReadFull(rand, b[:]); err != nil {
		return "", err
	}
	return hex.EncodeToString(b[:]), nil
}

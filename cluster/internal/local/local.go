package local

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"log/slog"
	"sync/atomic"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/notify"
	"cloakroom/cluster/replica"
)

// Node holds the facts about this node that every component needs: its configuration,
// incarnation, clocks and view of the directory.
type Node struct {
	Config      Config
	Name        string        // Config.Node
	Incarnation string        // random, and new at every start
	Logger      *slog.Logger  // Config.Logger
	bootNumber  atomic.Uint64 // see Boot

	Views    *Views
	DiskView atomic.Pointer[directory.View] // see LatestView; nil if there is none or it is no longer needed

	history     atomic.Pointer[History] // never nil
	historyLock chan struct{}           // capacity 1; held during a change of the history

	expiredMembers atomic.Pointer[string] // the text of Disk.Former; never nil

	ticks     notify.Notifier // notified once a second
	tickCount atomic.Int64    // ticks since the start

	Leaving        atomic.Bool     // this node is stopping, and accepts no leadership
	Ctx            context.Context // ends with Close and Kill
	Cancel         context.CancelFunc
	SupersededCtx  context.Context // ends when this node meets a node from a newer recovery
	MarkSuperseded context.CancelFunc
}

// New begins a new incarnation of the node.
func New(cfg Config) (*Node, error) {
	incarnation, err := newIncarnation(cfg.Rand)
	if err != nil {
		return nil, err
	}
	if cfg.Disk != nil {
		network := *cfg.Network
		network.Boot = cfg.Disk.Boot
		cfg.Network = &network
	}
	lo := &Node{Config: cfg, Name: cfg.Node, Incarnation: incarnation, Logger: cfg.Logger, historyLock: make(chan struct{}, 1)}
	lo.history.Store(NewHistory(0))
	lo.loadHistory()
	lo.loadExpiredMembers()
	if lo.Alone() {
		lo.Views = newViews(Forever)
	} else {
		lo.Views = newViews(0)
		lo.bootNumber.Store(cfg.Network.Boot)
	}
	lo.Ctx, lo.Cancel = context.WithCancel(context.Background())
	lo.SupersededCtx, lo.MarkSuperseded = context.WithCancel(context.Background())
	return lo, nil
}

// Alone reports whether the cluster is this process alone, without a port.
func (lo *Node) Alone() bool { return lo.Config.Network == nil }

// IsFounder reports whether this node is to found the cluster.
func (lo *Node) IsFounder() bool {
	if lo.Config.Disk != nil {
		return !lo.Config.Disk.Returning
	}
	return lo.Alone() || len(lo.Config.Network.Seeds) == 0
}

// Boot returns the boot number of this start, or 0 if the node has no folder.
func (lo *Node) Boot() uint64 { return lo.bootNumber.Load() }

// SetBoot replaces the boot number, after the node has discarded an old copy of its folder.
func (lo *Node) SetBoot(boot uint64) { lo.bootNumber.Store(boot) }

// Superseded reports whether this node has met a node from a newer recovery.
func (lo *Node) Superseded() bool { return lo.SupersededCtx.Err() != nil }

// Directory returns the newest view of the directory. It is immutable.
func (lo *Node) Directory() *directory.View { return lo.Views.Current().View }

// LatestView returns this node's view or, if that is newer, the directory as replayed from the log
// on disk, which may include uncommitted entries.
func (lo *Node) LatestView() *directory.View {
	view := lo.Directory()
	if recalled := lo.DiskView.Load(); recalled != nil && recalled.Epoch > view.Epoch {
		return recalled
	}
	return view
}

// IsRegisteredIn reports whether v lists this incarnation of the node.
func (lo *Node) IsRegisteredIn(v *directory.View) bool {
	n, ok := v.Node(lo.Name)
	return ok && n.Incarnation == lo.Incarnation
}

// Publish makes view this node's current view, if it is newer.
func (lo *Node) Publish(view *directory.View) { lo.Views.Publish(view, lo.Uptime()) }

// AwaitEpoch waits until this node's view has reached epoch.
func (lo *Node) AwaitEpoch(ctx context.Context, epoch uint64) error {
	return lo.Views.Await(ctx, func(v *directory.View) bool { return v.Epoch >= epoch })
}

// Uptime reads the clock that measures leases.
func (lo *Node) Uptime() time.Duration { return lo.Config.Uptime() }

// LeaseLength returns the length of a read lease, which is the same on all nodes. It is 0 until
// this node has a view.
func (lo *Node) LeaseLength() time.Duration {
	return time.Duration(lo.Directory().Settings.LeaseMillis) * time.Millisecond
}

// ViewLeaseFactor is how many times longer a view lease is than a read lease: 30 s for read leases of 3 s. Both lengths are fixed
// when the cluster is founded.
const ViewLeaseFactor = 10

// ViewLength returns the length of a view lease.
func (lo *Node) ViewLength() time.Duration { return ViewLeaseFactor * lo.LeaseLength() }

// NewIdentity returns a random replica ID and virtual address.
func NewIdentity(rand io.Reader) (replica.Identity, error) {
	name, err := randomHex(rand)
	if err != nil {
		return replica.Identity{}, fmt.Errorf("make replica identity: %w", err)
	}
	return replica.Identity{ID: "r-" + name, Addr: "at-" + name}, nil
}

// newIncarnation returns a random incarnation ID.
func newIncarnation(rand io.Reader) (string, error) {
	incarnation, err := randomHex(rand)
	if err != nil {
		return "", fmt.Errorf("draw life of node: %w", err)
	}
	return incarnation, nil
}

// randomHex returns 32 random hex digits.
func randomHex(rand io.Reader) (string, error) {
	var b [16]byte
	if _, err := io.ReadFull(rand, b[:]); err != nil {
		return "", err
	}
	return hex.EncodeToString(b[:]), nil
}

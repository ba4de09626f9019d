// Package cluster stores records in sharded Raft groups, and routes each request to a replica
// that can answer it. A [Cluster] is one node's part of that. It runs the node's replicas of the
// shards and of the directory, the group that holds the cluster's metadata, and it replaces
// replicas that are lost.
//
// # Starting and stopping
//
// A node starts in three steps, because each needs more keys than the one before:
//
//	c, err := cluster.Open(cfg) // opens the cluster port, so that a sealed node can ask for keys
//	err = c.Enter(ctx)          // founds or joins the cluster, and starts the directory
//	err = c.Start(ctx)          // starts the shards
//	defer c.Close()
//
// Without a [Config.Network], the cluster consists of this process alone.
//
// # Reading and writing
//
// [Cluster.ReadParts] (read.go) reads records by record token. [Cluster.Propose] (write.go)
// applies commands to a shard, whichever node leads it. Replicas answer reads under leases, so
// after an erasure the caller must call [Cluster.Settle] before it acknowledges, and
// [Cluster.RecordErasure] to enter the erasure in the ledger.
//
// [Cluster.LeasedView] returns the node's immutable view of the directory, and [Cluster.Stale] reports
// whether that view's lease has expired. [Cluster.ProposeDirectory] changes the directory. After
// a change that revokes rights, the caller must call [Cluster.SettleView].
//
// # Terms
//
// An incarnation is one run of a node's process. A tick is one second, counted and not read from
// a clock. A parked replica has taken itself out of service after a local fault.
//
// # Components
//
// The packages in cluster/internal make up a running node:
//
//	local      this incarnation: its configuration, its views of the directory, its calls
//	groups     the table of this node's Raft groups
//	network    the connections to other nodes, what they report, and which one to ask
//	dirclient  changes of the directory
//	replicas   starting this node's replicas, and their logs on disk
//	bootstrap  founding, joining, recovery, and noticing an old copy of a folder
//	reconcile  moving replicas, votes and leaders to where the directory wants them
//
// The other packages below cluster can be used and tested alone, such as the two state
// machines (state, directory), Raft (replica, wal) and the cluster port (peer, wire).
//
// The package never sees a plaintext value or a key. Records arrive encrypted, and [Config]
// supplies the functions that encrypt log entries and snapshots. Clock, randomness, memory and
// network come from Config too, so that a simulation can replace them.
//
// A Cluster is safe for concurrent use.
package cluster

import (
	"context"
	"fmt"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster/internal/bootstrap"
	"cloakroom/cluster/internal/dirclient"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/network"
	"cloakroom/cluster/internal/reconcile"
	"cloakroom/cluster/internal/replicas"
	"cloakroom/cluster/peer"
	"cloakroom/cluster/wire"
)

// Cluster is this node's part of the cluster. It builds, starts and stops its components, and
// dispatches RPCs to them. Each component uses only those listed before it.
type Cluster struct {
	local     *local.Node
	groups    *groups.Table
	net       *network.Network
	dirClient *dirclient.Client
	replicas  *replicas.Manager

	writer     *writer
	reader     *reader
	readLeases *readLeases
	viewLeases *viewLeases

	bootstrap  bootstrap.Components
	reconciler *reconcile.Reconciler
	takeOver   *network.Question[struct{}, takeOverReply] // see CheckLoaderCanLeave

	mu    sync.Mutex // guards stage; never held during a wait
	stage stage
	busy  sync.WaitGroup // Enter and Start, while they run
	open  chan struct{}  // closed once the port is open
	done  chan struct{}  // closed when shutdown has finished

	running sync.WaitGroup // the components' background loops
}

// stage is a step in the lifecycle of a Cluster.
type stage uint8

const (
	opened stage = iota
	entering
	starting
	closed
)

// Open opens the cluster port, if cfg has a network, but starts no Raft group. A sealed node
// can then identify itself and ask other nodes for the keys. The callbacks in cfg may run before
// Open returns. If they use the Cluster, call [Assemble] and [Cluster.Listen] instead.
func Open(cfg Config) (*Cluster, error) {
	c, err := Assemble(cfg)
	if err != nil {
		return nil, err
	}
	if err := c.Listen(); err != nil {
		return nil, err
	}
	return c, nil
}

// Assemble is the first half of [Open]. It builds the components and connects them, but answers no calls.
func Assemble(cfg Config) (*Cluster, error) {
	cfg, err := local.ValidateConfig(cfg)
	if err != nil {
		return nil, err
	}
	c := &Cluster{open: make(chan struct{}), done: make(chan struct{})}
	if c.local, err = local.New(cfg); err != nil {
		return nil, fmt.Errorf("start cluster: %w", err)
	}
	c.groups = groups.New(c.local)
	if c.net, err = network.New(network.Config{Local: c.local, Groups: c.groups}); err != nil {
		return nil, fmt.Errorf("start cluster: %w", err)
	}
	c.dirClient = dirclient.New(dirclient.Config{Local: c.local, Groups: c.groups, Net: c.net})
	c.replicas = replicas.New(replicas.Config{Local: c.local, Groups: c.groups, Net: c.net, Propose: c.Propose, Order: c.Order})

	c.takeOver = network.NewQuestion(c.net, "take-over-backups", c.answerTakeOver)
	c.writer = newWriter(c)
	c.reader = newReader(c)
	c.readLeases = newReadLeases(c)
	c.viewLeases = newViewLeases(c)

	c.bootstrap = bootstrap.New(bootstrap.Config{
		Local: c.local, Groups: c.groups, Net: c.net, DirClient: c.dirClient, Replicas: c.replicas,
		Stale:            func() bool { return c.Stale(c.LeasedView(), 0) },
		CatchUp:          c.CatchUp,
		DirectoryAnswers: c.viewLeases.requestViewLease,
	})
	c.reconciler = reconcile.New(reconcile.Config{
		Local: c.local, Groups: c.groups, Net: c.net, DirClient: c.dirClient, Replicas: c.replicas,
		Bootstrap:     c.bootstrap,
		LeaderChanged: c.readLeases.renewNow.Notify,
	})
	return c, nil
}

// Listen is the second half of [Open], and must be called once, before any other method. It opens the
// cluster port and starts to answer RPCs. After an error, c is closed and must not be used.
func (c *Cluster) Listen() error {
	if c.local.Alone() {
		return nil
	}
	if err := c.net.Open(c.handle, c.bootstrap.Comparer.CheckPeer); err != nil {
		c.local.Cancel()
		c.dirClient.Close()
		c.net.Monitor.Close()
		return fmt.Errorf("start cluster: open cluster port: %w", err)
	}
	close(c.open)
	return nil
}

// handle dispatches an RPC from another node. Most handlers report failures in their reply,
// and return an error only for a request that they cannot decode.
func (c *Cluster) handle(ctx context.Context, from peer.Peer, method uint8, body []byte) ([]byte, error) {
	select {
	case <-c.open:
	case <-ctx.Done():
		return nil, cloakroom.ErrStarting
	}
	switch m := wire.Method(method); m {
	case wire.Join:
		return c.bootstrap.Admitter.ServeJoin(ctx, from, body)
	case wire.Propose:
		return c.writer.servePropose(ctx, body)
	case wire.Change:
		return c.dirClient.ServeChange(ctx, body)
	case wire.Read:
		return c.reader.serveRead(ctx, body)
	case wire.Confirm:
		return c.net.Monitor.ServeConfirm(from.Node, body)
	case wire.Progress:
		return c.net.Router.ServeProgress(body)
	case wire.Changes:
		return c.serveChanges(body)
	case wire.Audit:
		return c.serveAudit(ctx, body)
	case wire.Search:
		return c.serveSearch(ctx, body)
	case wire.Living:
		return c.serveLiving(body)
	case wire.Lease:
		return c.readLeases.serveLease(ctx, from.Node, body)
	case wire.Settle:
		return c.readLeases.serveSettle(ctx, body)
	case wire.Await:
		return c.readLeases.serveAwait(ctx, body)
	case wire.GiveLead:
		return c.reconciler.ServeGiveLead(ctx, body)
	case wire.Keys:
		return callHook(ctx, c.local.Config.Network.Hooks.Keys, from, body)
	case wire.Renew:
		return callHook(ctx, c.local.Config.Network.Hooks.Renew, from, body)
	case wire.ExchangeAddresses:
		return callHook(ctx, c.local.Config.Network.Hooks.ExchangeAddresses, from, body)
	case wire.OfferKeys:
		return callHook(ctx, c.local.Config.Network.Hooks.OfferKeys, from, body)
	case wire.Seal:
		return callHook(ctx, c.local.Config.Network.Hooks.Seal, from, body)
	case wire.Stall:
		return callHook(ctx, c.local.Config.Network.Hooks.Stall, from, body)
	case wire.Retire:
		return nil, c.serveRetire(ctx)
	case wire.ViewLease:
		return c.viewLeases.serveViewLease(ctx, from.Node, from.Incarnation, body)
	case wire.ViewAwait:
		return c.viewLeases.serveViewAwait(ctx, body)
	case wire.ViewSettle:
		return c.viewLeases.serveViewSettle(ctx, body)
	case wire.Level:
		return c.dirClient.ServeLevel(from, body)
	case wire.State:
		return c.net.Monitor.ServeState(body)
	case wire.Generic:
		return c.net.ServeQuestion(ctx, body)
	case wire.Ready:
		return c.net.Monitor.ServeReady(body)
	case wire.Shutdown:
		return c.net.Monitor.ServeShutdown(from, body)
	case wire.Backup:
		return c.replicas.Transfers.Serve(ctx, body)
	case wire.Copy:
		return c.replicas.ServeCopy(body)
	case wire.Compare:
		return c.bootstrap.Comparer.ServeCompare(from, body)
	case wire.Rotation:
		return callHook(ctx, c.local.Config.Network.Hooks.Rotation, from, body)
	case wire.NewKeys:
		return callHook(ctx, c.local.Config.Network.Hooks.NewKeys, from, body)
	case wire.Ping:
		return (&wire.PingReply{Node: c.local.Name, Incarnation: c.local.Incarnation}).Append(nil), nil
	default:
		return nil, fmt.Errorf("%s: %w", m, cloakroom.ErrMalformed)
	}
}

// errNoHook refuses an RPC for which the [PeerHooks] has no handler.
var errNoHook = fmt.Errorf("nobody gets in at this node: %w", cloakroom.ErrDenied)

// callHook passes a request to a handler of the [PeerHooks], which may be nil.
func callHook(ctx context.Context, answer func(context.Context, Peer, []byte) ([]byte, error), from Peer, body []byte) ([]byte, error) {
	if answer == nil {
		return nil, errNoHook
	}
	return answer(ctx, from, body)
}

// Leave transfers this node's leaderships to other nodes, and waits up to a second for that.
// The node accepts no further leadership. It remains a member, and answers and forwards requests
// until Close, so that its callers have time to go elsewhere.
func (c *Cluster) Leave() {
	if c.local.Alone() {
		return
	}
	c.net.Monitor.AnnounceShutdown()
	c.local.Leaving.Store(true)
	if table := c.groups.Shards.Load(); table != nil {
		c.reconciler.TransferAllLeads(*table)
	}
}

// Close refuses new work, finishes what is queued, and stops every group. It
// leaves no goroutine and no log memory behind.
func (c *Cluster) Close() error { return c.shutdown(false) }

// Kill stops the node as a crash would: it cuts every connection first, tells no other node,
// and fails the queued writes. Like Close, it leaves no goroutine and no memory behind.
func (c *Cluster) Kill() error { return c.shutdown(true) }

// markClosed moves c to its last stage. It returns false if c was closed already.
func (c *Cluster) markClosed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	first := c.stage != closed
	c.stage = closed
	return first
}

func (c *Cluster) shutdown(crash bool) error {
	if crash && !c.local.Alone() {
		c.net.Cut()
	}
	c.local.Leaving.Store(true)
	c.local.Cancel()
	if !c.markClosed() {
		<-c.done
		return nil
	}
	defer close(c.done)
	c.busy.Wait()
	c.running.Wait()
	c.reader.shared.close()
	var shards []*groups.Shard
	if table := c.groups.Shards.Load(); table != nil {
		shards = *table
	}
	if crash {
		c.groups.Dir.CancelOutcomes()
		c.writer.abandon(shards)
	}
	c.writer.flush(shards)
	c.dirClient.Close() // after the shards: encrypting a batch may need a new subkey number
	if !c.local.Alone() && !crash {
		c.reconciler.TransferAllLeads(shards)
		c.drainPort()
	}
	c.net.Monitor.Close()
	if !c.local.Alone() {
		c.net.Close()
	}
	c.replicas.Transfers.Close()
	if !crash {
		c.bootstrap.StopRecorder.Save()
	}
	c.stopShards(shards)
	c.groups.StopMember(c.groups.Dir)
	return nil
}

// stopShards flushes the shards' queues and stops their replicas, in parallel.
func (c *Cluster) stopShards(shards []*groups.Shard) {
	c.writer.flush(shards)
	var wg sync.WaitGroup
	for _, s := range shards {
		wg.Go(func() { c.groups.StopMember(s.Group) })
	}
	wg.Wait()
}

// portDrainTimeout limits how long a closing node keeps answering RPCs that are in flight.
const portDrainTimeout = time.Second

// drainPort tells other nodes to send no more RPCs here, and answers those in flight. A caller that lost its connection before
// the answer would have to report an unknown outcome.
func (c *Cluster) drainPort() {
	ctx, cancel := context.WithTimeout(context.Background(), portDrainTimeout)
	defer cancel()
	c.net.GoAway(ctx)
}

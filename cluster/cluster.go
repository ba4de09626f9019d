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
// [New] combines the first two steps. Without a [Config.Network], the cluster consists of this
// process alone.
//
// # Reading and writing
//
// [Cluster.ReadParts] (read.go) reads records by storage token. [Cluster.Propose] (write.go)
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
// An incarnation is one run of a node's process; identifiers call it a life ([Cluster.Incarnation]).
// A tick is one second, counted and not read from a clock. A parked replica has taken itself out
// of service after a local fault. DESIGN.md describes the components and their locks.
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
	"cloakroom/cluster/directory"
	"cloakroom/cluster/peer"
	"cloakroom/cluster/placement"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wire"
)

// Cluster is this node's part of the cluster. It builds, starts and stops its components, and
// dispatches RPCs to them. Each component uses only those listed before it.
type Cluster struct {
	*groups
	*tracker
	net *network
	*comparer
	*router
	*monitor
	*dirClient
	*replicas
	*writer
	*reader
	*readLeases
	*viewLeases
	*admitter
	*joiner
	*recoverer
	*reconciler
	*diskManager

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

// New calls [Open] and then [Cluster.Enter].
func New(ctx context.Context, cfg Config) (*Cluster, error) {
	c, err := Open(cfg)
	if err != nil {
		return nil, err
	}
	if err := c.Enter(ctx); err != nil {
		c.shutdown(true)
		return nil, err
	}
	return c, nil
}

// Open opens the cluster port, if cfg has a network, but starts no Raft group. A sealed node
// can then identify itself and ask other nodes for the keys.
func Open(cfg Config) (*Cluster, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	lo, err := newLocal(cfg)
	if err != nil {
		return nil, fmt.Errorf("start cluster: %w", err)
	}
	c := assemble(lo)
	if cfg.rewire != nil {
		cfg.rewire(c)
	}
	if !c.alone() {
		if err := c.openNetwork(); err != nil {
			c.cancel()
			c.proposer.close()
			return nil, fmt.Errorf("start cluster: %w", err)
		}
	}
	return c, nil
}

// assemble builds the components and connects them.
func assemble(lo *local) *Cluster {
	gs := &groups{local: lo, dir: newGroup(directory.DirectoryGroup, lo.cfg.Generation)}
	c := &Cluster{groups: gs, open: make(chan struct{}), done: make(chan struct{})}
	c.tracker = &tracker{groups: gs, nodes: make(map[string]*peerState)}
	c.net = &network{local: lo, tracker: c.tracker}
	c.net.voterList.Store(&voterList{})
	c.comparer = &comparer{groups: gs, tracker: c.tracker, net: c.net, callers: make(map[string]string), sealed: make(map[string]verdict)}
	c.net.checkCompared = c.comparer.checkPeer
	c.router = &router{groups: gs, net: c.net}
	c.monitor = &monitor{groups: gs, tracker: c.tracker, net: c.net, router: c.router}
	c.dirClient = &dirClient{groups: gs, net: c.net, router: c.router, monitor: c.monitor,
		proposer: newProposer(gs.dir, gs.stampAndSeal), erasures: newErasureBatcher()}
	c.replicas = &replicas{groups: gs, net: c.net, newReplica: replica.New, snapshotSlot: make(chan struct{}, 1)}
	c.used.ids, c.used.settled = make(map[string]bool), make(map[string]bool)

	c.writer = &writer{groups: gs, tracker: c.tracker, net: c.net, router: c.router, monitor: c.monitor, proposals: new(sync.Pool)}
	c.reader = &reader{groups: gs, net: c.net, router: c.router, quorum: c.monitor,
		agreedTime: c.agreed.Load, timedCopy: (*readOp).copyThenReadClock, reads: readPool{new(sync.Pool)}, servedReads: new(sync.Pool)}
	c.readLeases = newReadLeases(c.router, c.monitor, c.isUsed)
	c.viewLeases = newViewLeases(c.router, c.monitor)

	c.admitter = &admitter{groups: gs, tracker: c.tracker, comparer: c.comparer, router: c.router, dirClient: c.dirClient, stale: c.Stale}
	c.joiner = &joiner{groups: gs, net: c.net, comparer: c.comparer, dirClient: c.dirClient, replicas: c.replicas, admitter: c.admitter}
	c.recoverer = &recoverer{groups: gs, tracker: c.tracker, net: c.net, router: c.router, monitor: c.monitor, dirClient: c.dirClient, replicas: c.replicas,
		directoryAnswers: c.requestViewLease, opened: lo.uptime(), directoryTasks: make(chan func() error)}
	c.reconciler = &reconciler{groups: gs, tracker: c.tracker, net: c.net, router: c.router, monitor: c.monitor, dirClient: c.dirClient, replicas: c.replicas, joiner: c.joiner, recoverer: c.recoverer,
		leaderChanged: c.readLeases.renewNow.Ring, votePolicy: placement.Votes, nextMoves: pendingMoves, nextLead: placement.NextLead}
	c.diskManager = &diskManager{groups: gs, tracker: c.tracker, net: c.net, monitor: c.monitor, dirClient: c.dirClient, writer: c.writer}
	return c
}

// openNetwork opens the cluster port and starts to answer RPCs.
func (c *Cluster) openNetwork() error {
	if err := c.monitor.openRounds(); err != nil {
		return err
	}
	if err := c.net.open(c.handle); err != nil {
		c.rounds.Close()
		return fmt.Errorf("open cluster port: %w", err)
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
		return c.serveJoin(ctx, from, body)
	case wire.Propose:
		return c.servePropose(ctx, body)
	case wire.Change:
		return c.serveChange(ctx, body)
	case wire.Read:
		return c.serveRead(ctx, body)
	case wire.Confirm:
		return c.serveConfirm(body)
	case wire.Progress:
		return c.serveProgress(body)
	case wire.Changes:
		return c.serveChanges(body)
	case wire.Audit:
		return c.serveAudit(ctx, body)
	case wire.Search:
		return c.serveSearch(ctx, body)
	case wire.Living:
		return c.serveLiving(body)
	case wire.Lease:
		return c.serveLease(ctx, from.Node, body)
	case wire.Settle:
		return c.serveSettle(ctx, body)
	case wire.Await:
		return c.serveAwait(ctx, body)
	case wire.GiveLead:
		return c.serveGiveLead(ctx, body)
	case wire.Keys:
		return callGate(ctx, c.cfg.Network.Gate.Keys, from, body)
	case wire.Renew:
		return callGate(ctx, c.cfg.Network.Gate.Renew, from, body)
	case wire.ExchangeAddresses:
		return callGate(ctx, c.cfg.Network.Gate.ExchangeAddresses, from, body)
	case wire.OfferKeys:
		return callGate(ctx, c.cfg.Network.Gate.OfferKeys, from, body)
	case wire.Retire:
		return nil, c.serveRetire(ctx)
	case wire.ViewLease:
		return c.serveViewLease(ctx, from.Node, from.Incarnation, body)
	case wire.ViewAwait:
		return c.serveViewAwait(ctx, body)
	case wire.ViewSettle:
		return c.serveViewSettle(ctx, body)
	case wire.Level:
		return c.serveLevel(body)
	case wire.State:
		return c.serveState(body)
	case wire.Ready:
		return c.serveReady(body)
	case wire.Shutdown:
		return c.serveFarewell(from, body)
	case wire.Copy:
		return c.serveCopy(body)
	case wire.Compare:
		return c.serveCompare(from, body)
	case wire.Ping:
		return (&wire.PingReply{Node: c.cfg.Node, Incarnation: c.life}).Append(nil), nil
	default:
		return nil, fmt.Errorf("%s: %w", m, cloakroom.ErrMalformed)
	}
}

// errNoGate refuses an RPC for which the [Gate] has no handler.
var errNoGate = fmt.Errorf("nobody gets in at this node: %w", cloakroom.ErrDenied)

// callGate passes a request to a handler of the [Gate], which may be nil.
func callGate(ctx context.Context, answer func(context.Context, Peer, []byte) ([]byte, error), from Peer, body []byte) ([]byte, error) {
	if answer == nil {
		return nil, errNoGate
	}
	return answer(ctx, from, body)
}

// Leave transfers this node's leaderships to other nodes, and waits up to a second for that.
// The node accepts no further leadership. It remains a member, and answers and forwards requests
// until Close, so that its callers have time to go elsewhere.
func (c *Cluster) Leave() {
	if c.alone() {
		return
	}
	c.sayFarewell()
	c.leaving.Store(true)
	if table := c.shards.Load(); table != nil {
		c.transferAllLeads(*table)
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
	if crash && !c.alone() {
		c.net.Cut()
	}
	c.leaving.Store(true)
	c.cancel()
	if !c.markClosed() {
		<-c.done
		return nil
	}
	defer close(c.done)
	c.busy.Wait()
	c.running.Wait()
	var shards []*shard
	if table := c.shards.Load(); table != nil {
		shards = *table
	}
	if crash {
		c.dir.cancelOutcomes()
		c.abandon(shards)
	}
	c.flush(shards)
	c.proposer.close() // after the shards: encrypting a batch may need a new sealing number
	if !c.alone() && !crash {
		c.transferAllLeads(shards)
		c.drainPort()
	}
	if !c.alone() {
		c.rounds.Close()
		c.net.Close()
	}
	c.stopShards(shards)
	c.stopMember(c.dir)
	return nil
}

// stopShards flushes the shards' queues and stops their replicas, in parallel.
func (c *Cluster) stopShards(shards []*shard) {
	c.flush(shards)
	var wg sync.WaitGroup
	for _, s := range shards {
		wg.Go(func() { c.stopMember(s.group) })
	}
	wg.Wait()
}

// portDrainTimeout limits how long a closing node keeps answering RPCs that are in flight.
const portDrainTimeout = time.Second

// drainPort sends other nodes elsewhere, and answers the RPCs in flight. A caller that lost
// its connection before the answer would have to report an unknown outcome.
func (c *Cluster) drainPort() {
	ctx, cancel := context.WithTimeout(context.Background(), portDrainTimeout)
	defer cancel()
	c.net.GoAway(ctx)
}

// Package cluster is the way from a token to the replica that holds its
// record: it runs this node's replicas of the directory group and the shard
// groups, forms the entries of their logs, reads from their state, and hands
// what is led elsewhere to the node that leads it.
//
// It never sees a value or a key. Records are sealed before they get here, and
// sealing and opening of whole batches come in as funcs. Clock, randomness,
// memory and network come through [Config] too, so that a simulation can hold
// them.
//
// A read begins in read.go, a write in write.go. DESIGN.md lists the other parts.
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

// Cluster is this node's share of the cluster. It assembles the parts, starts and ends them,
// and hands them the calls of other nodes. Each part uses only those listed before it.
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
	done  chan struct{}  // closed when all is over

	running sync.WaitGroup // the loops of the parts
}

// stage is how far a Cluster's life has come.
type stage uint8

const (
	opened stage = iota
	entering
	starting
	closed
)

// New is [Open] and [Cluster.Enter] in one.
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

// Open opens the cluster port, if there is a network, and starts no group yet:
// a node without its keys can be asked who it is, and ask others for them.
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

// assemble makes the parts and gives each what it needs of the others.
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

// openNetwork opens the port. Calls are answered from now on.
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

// handle answers a call of another node. What can be said in a reply is said
// there; an error is only for a call that can't be read.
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
	case wire.Meet:
		return callGate(ctx, c.cfg.Network.Gate.Meet, from, body)
	case wire.Beckon:
		return callGate(ctx, c.cfg.Network.Gate.Beckon, from, body)
	case wire.Retire:
		return nil, c.serveRetire(ctx)
	case wire.ViewLease:
		return c.serveViewLease(ctx, from.Node, from.Life, body)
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
	case wire.Farewell:
		return c.serveFarewell(from, body)
	case wire.Copy:
		return c.serveCopy(body)
	case wire.Compare:
		return c.serveCompare(from, body)
	case wire.Ping:
		return (&wire.PingReply{Node: c.cfg.Node, Life: c.life}).Append(nil), nil
	default:
		return nil, fmt.Errorf("%s: %w", m, cloakroom.ErrMalformed)
	}
}

// errNoGate refuses what this node does not do for others.
var errNoGate = fmt.Errorf("nobody gets in at this node: %w", cloakroom.ErrDenied)

// callGate hands a request to what answers it.
func callGate(ctx context.Context, answer func(context.Context, Peer, []byte) ([]byte, error), from Peer, body []byte) ([]byte, error) {
	if answer == nil {
		return nil, errNoGate
	}
	return answer(ctx, from, body)
}

// Leave gives away what this node leads, to nodes that can take it, and returns
// when they have or within a second. The node stays a member that answers and
// passes on, until Close; callers may well be gone by then. It is given no lead
// any more.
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

// Kill ends the node like a crash: every connection is cut first, nobody is
// told, and what is queued gets no answer that says it was done. It leaves no
// goroutine and no memory behind either.
func (c *Cluster) Kill() error { return c.shutdown(true) }

// shut takes the life of c to its end. It returns false if that was reached
// before.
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
	c.proposer.close() // after the shards: sealing a batch may ask it for a number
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

// stopShards drains shards and ends their replicas, all together.
func (c *Cluster) stopShards(shards []*shard) {
	c.flush(shards)
	var wg sync.WaitGroup
	for _, s := range shards {
		wg.Go(func() { c.stopMember(s.group) })
	}
	wg.Wait()
}

// portDrainTimeout bounds the answering of what other nodes have asked before the
// port closes.
const portDrainTimeout = time.Second

// farewell has other nodes ask elsewhere, and answers what they asked before: a caller
// that loses the connection before the answer must say that the outcome is unknown.
func (c *Cluster) drainPort() {
	ctx, cancel := context.WithTimeout(context.Background(), portDrainTimeout)
	defer cancel()
	c.net.Farewell(ctx)
}

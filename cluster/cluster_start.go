package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/replica"
)

// Enter founds a cluster, or joins the one of its seeds. It starts the
// directory group only, and returns when this node's own view of the directory
// shows the node. The shards start with [Cluster.Start]: sealing keys take
// their numbers from the directory, and shards need sealing keys.
//
// Enter can be called once; after an error only Close helps.
// [cloakroom.ErrConflict] says that a node of this name lives already.
func (c *Cluster) Enter(ctx context.Context) error {
	ctx, leave, err := c.enterStage(ctx, entering)
	if err != nil {
		return fmt.Errorf("start cluster: %w", err)
	}
	defer leave()
	if err := c.enterDirectory(ctx); err != nil {
		return fmt.Errorf("start cluster: %w", err)
	}
	return nil
}

// begin gets the directory going.
func (c *Cluster) enterDirectory(ctx context.Context) error {
	m, kept, err := c.startDirectory()
	if err != nil {
		return err
	}
	c.running.Go(c.recordErasuresLoop) // stopped by end
	if c.cfg.Disk != nil {
		c.comparer.loaded.Store(true)
		c.running.Go(func() { c.compareLoop(c.peerAddrs) }) // stopped by end
	}
	err = c.unlessRecovered(ctx, func(ctx context.Context) error { return c.foundOrJoin(ctx, m, kept) })
	if err == nil {
		err = c.prepareLevel(c.Directory().Settings.Level)
	}
	if err != nil || c.alone() {
		return err
	}
	if c.history.Load().Since == notJoined {
		c.noteInHistory(func(h *folderHistory) { h.Since = c.Directory().Epoch })
	}
	c.diskView.Store(nil)                           // the own view knows better
	c.running.Go(func() { c.reconcileLoop(c.dir) }) // stopped by end
	c.running.Go(c.tickLoop)                        // stopped by end
	c.running.Go(c.renewViewLoop)                   // stopped by end
	if c.cfg.Disk != nil {
		c.running.Go(c.reportLoop)           // stopped by end
		c.running.Go(c.cleanupLoop)          // stopped by end
		c.running.Go(c.announceRecoveryLoop) // stopped by end
	}
	if c.net.gossip != nil {
		c.running.Go(c.net.runGossip) // stopped by end
	}
	c.running.Go(c.balanceLeadsLoop) // stopped by end
	return nil
}

// unlessRecovered runs what brings this node into its cluster, until that is done or a
// recovery makes it needless.
func (c *Cluster) unlessRecovered(ctx context.Context, enter func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	entered := make(chan error, 1)
	c.busy.Go(func() { entered <- enter(ctx) }) // ends with ctx
	instead := func() error { return ErrSuperseded }
	select {
	case err := <-entered:
		return err
	case instead = <-c.directoryTasks:
	case <-c.superseded.Done():
	}
	cancel()
	<-entered
	return instead()
}

// Start starts the shard groups. A founder starts all of them at the same time and returns
// when it leads each and each knows the time. A joiner returns when every shard has a
// leader that answers it; its own replicas come up meanwhile ([Cluster.Status] tells
// when). Start can be called once; after an error only Close helps.
func (c *Cluster) Start(ctx context.Context) error {
	ctx, leave, err := c.enterStage(ctx, starting)
	if err != nil {
		return fmt.Errorf("start shards: %w", err)
	}
	defer leave()
	view := c.Directory()
	shards := make([]*shard, len(view.Shards))
	for i := range shards {
		shards[i] = newShard(cloakroom.ShardID(i), view.Shards[i].Generation)
		c.startBatcher(shards[i])
	}
	founder := c.isFounder()
	if founder {
		if err := c.startFounded(ctx, view, shards); err != nil {
			c.stopShards(shards)
			return fmt.Errorf("start shards: %w", err)
		}
	}
	c.shards.Store(&shards) // other nodes are answered from now on
	if c.alone() {
		c.running.Go(c.tickLoop) // stopped by end
	} else {
		for _, s := range shards {
			c.running.Go(func() { c.reconcileLoop(s.group) }) // stopped by end
		}
		c.running.Go(c.renewLeasesLoop) // stopped by end
	}
	if !founder {
		if err := c.awaitShards(ctx, shards); err != nil {
			return fmt.Errorf("start shards: %w", err)
		}
	}
	if err := c.awaitViewLease(ctx); err != nil {
		return fmt.Errorf("start shards: %w", err)
	}
	if !founder && view.Settings.RecoveryMode == directory.Continuous {
		c.awaitTime(ctx, shards)
	}
	c.ready.Store(&shards)
	return nil
}

// errStage says that a stage of a Cluster's life was reached before.
var errStage = errors.New("started before, or closed")

// enter takes the life of c to the next stage. The context it returns ends
// with c too; leave must be called when the work of the stage is done.
func (c *Cluster) enterStage(ctx context.Context, next stage) (_ context.Context, leave func(), err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stage != next-1 {
		return nil, nil, errStage
	}
	c.stage = next
	c.busy.Add(1)
	ctx, cancel := context.WithCancel(ctx)
	release := context.AfterFunc(c.ctx, cancel)
	return ctx, func() {
		release()
		cancel()
		c.busy.Done()
	}, nil
}

// startFounded starts the founder's replicas, all together.
func (c *Cluster) startFounded(ctx context.Context, view *directory.View, shards []*shard) error {
	errs := make([]error, len(shards))
	var wg sync.WaitGroup
	for i, s := range shards {
		r := view.Shards[i].Replicas[0] // the founder's own: nobody was placed before
		wg.Go(func() { errs[i] = c.startShard(ctx, s, replica.Identity{ID: r.ID, Addr: r.Address}) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// startShard brings one founded shard to where it answers.
func (c *Cluster) startShard(ctx context.Context, s *shard, self replica.Identity) error {
	m, err := c.startMember(s.group, self, true)
	if err != nil {
		return err
	}
	c.setMember(s.group, m)
	if err := m.replica.AwaitLead(ctx); err != nil {
		return err
	}
	if term, ok := m.replica.Lead(); ok {
		m.table.Found(term) // it is the one voter: nobody else ever led
	}
	return c.setTime(ctx, s, c.cfg.Clock.Now())
}

// tick rings once a second, moves the time of every shard this node leads, and
// finds out who is there, until the cluster closes.
func (c *Cluster) tickLoop() {
	var listening sync.WaitGroup
	defer listening.Wait()
	defer c.rewinding.Wait()
	var busy atomic.Bool // a silent node must not hold up the next tick
	listen := func() {
		if !c.alone() && busy.CompareAndSwap(false, true) {
			listening.Go(func() { // ends with c.ctx
				c.pollPeers(c.ctx)
				busy.Store(false)
			})
		}
	}
	for {
		listen()
		select {
		case now := <-c.cfg.Clock.After(tickInterval):
			c.tickCount.Add(1)
			c.ticks.Ring()
			c.advanceTime(now)
			c.checkClock()
		case <-c.ctx.Done():
			return
		}
	}
}

// shardStartTimeout is how long a node that starts waits for a shard without a
// majority: others may be starting too.
const shardStartTimeout = 20 * time.Second

// shardProbeTimeout is how often it looks meanwhile whether waiting can help.
const shardProbeTimeout = 4 * time.Second

// waitsForOperator reports whether a shard on disk has lost too many logs. One in memory may
// yet begin anew by itself.
func (c *Cluster) waitsForOperator(view *directory.View, s *shard) bool {
	return view.Keeps(s.id) && c.cannotElect(view, &view.Shards[s.shard])
}

// awaitShards returns when every shard has a leader that answers, or can't have
// one: too many of its voters are gone. Such a shard must not keep the node from
// answering for all others.
func (c *Cluster) awaitShards(ctx context.Context, shards []*shard) error {
	for begun := c.uptime(); ; {
		attempt, cancel := context.WithTimeout(ctx, shardProbeTimeout)
		silent, err := c.probeShards(attempt, shards)
		final := attempt.Err() == nil || ctx.Err() != nil
		cancel()
		if err == nil || final {
			return err
		}
		view := c.Directory()
		if slices.ContainsFunc(silent, func(s *shard) bool {
			status, _ := c.groupStatus(s.group, nil)
			return !c.waitsForOperator(view, s) && (status.Majority || c.uptime()-begun < shardStartTimeout)
		}) {
			continue
		}
		for _, s := range silent {
			c.cfg.Logger.Error("shard without a majority: this node answers for the others, and for this one once it has a leader",
				"group", s.id.String(), "copies on", strings.Join(c.liveVoterNodes(s.id), ", "))
		}
		return nil
	}
}

// copies returns the nodes that are there and hold a replica of a group.
func (c *Cluster) liveVoterNodes(g directory.GroupID) (nodes []string) {
	view := c.Directory()
	group, _ := view.Group(g)
	for i := range group.Replicas {
		r := &group.Replicas[i]
		if n, _ := view.Node(r.Node); r.State == directory.Voter && view.Lives(r) && c.isAlive(&n) {
			nodes = append(nodes, r.Node)
		}
	}
	return nodes
}

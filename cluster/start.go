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
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/replica"
)

// Enter founds a cluster, or joins the cluster of its seed nodes. It starts only the directory
// group, and returns when this node's own view lists the node. The shards start later, with
// [Cluster.Start], because their encryption keys take their numbers from the directory.
//
// Enter can be called once. After an error the caller must call Close.
// [cloakroom.ErrConflict] means that a node of this name is already running.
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

// enterDirectory starts the directory replica, registers this node, and starts the background loops.
func (c *Cluster) enterDirectory(ctx context.Context) error {
	_ = c.groups.TimeSync(c.replicas.CheckFolder) // for the first elections; WatchDisk reports a fault
	m, kept, err := c.bootstrap.Joiner.StartDirectory()
	if err != nil {
		return err
	}
	c.running.Go(c.dirClient.RecordErasuresLoop) // stopped by shutdown
	c.running.Go(c.dirClient.RecordOffersLoop)   // stopped by shutdown
	if c.local.Config.Disk != nil {
		c.bootstrap.Comparer.MarkLoaded()
		c.running.Go(func() { c.bootstrap.Comparer.Run(c.bootstrap.Joiner.PeerAddrs) }) // stopped by shutdown
	}
	if d := c.local.Config.Disk; d != nil && d.Restore != nil {
		err = c.bootstrap.Recoverer.Restore(d.Restore)
	} else {
		err = c.unlessRecovered(ctx, func(ctx context.Context) error { return c.bootstrap.Joiner.FoundOrJoin(ctx, m, kept) })
	}
	if err == nil {
		err = c.dirClient.PrepareLevel(c.Directory().Settings.Level)
	}
	if err != nil || c.local.Alone() {
		return err
	}
	if c.local.History().Since == local.NotJoined {
		c.local.NoteInHistory(func(h *local.History) { h.Since = c.Directory().Epoch })
	}
	c.local.DiskView.Store(nil)                             // this node's view is now more recent
	c.running.Go(func() { c.reconciler.Run(c.groups.Dir) }) // stopped by shutdown
	c.running.Go(c.tickLoop)                                // stopped by shutdown
	c.running.Go(c.viewLeases.renewViewLoop)                // stopped by shutdown
	if c.local.Config.Disk != nil {
		c.running.Go(c.bootstrap.DiskReporter.Run)               // stopped by shutdown
		c.running.Go(c.replicas.RunCleanup)                      // stopped by shutdown
		c.running.Go(c.bootstrap.Recoverer.AnnounceRecoveryLoop) // stopped by shutdown
	}
	if c.local.Config.Network.Gossip {
		c.running.Go(c.net.RunGossip) // stopped by shutdown
	}
	c.running.Go(c.reconciler.BalanceLeadsLoop) // stopped by shutdown
	c.running.Go(c.reconciler.WatchLinksLoop)   // stopped by shutdown
	return nil
}

// unlessRecovered runs enter and returns its result. If a recovery is ordered on this node
// first, it cancels enter and runs the recovery. If a newer recovery supersedes the node, it
// cancels enter and returns ErrSuperseded.
func (c *Cluster) unlessRecovered(ctx context.Context, enter func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	entered := make(chan error, 1)
	c.busy.Go(func() { entered <- enter(ctx) }) // ends with ctx
	instead := func() error { return ErrSuperseded }
	select {
	case err := <-entered:
		return err
	case instead = <-c.bootstrap.Recoverer.DirectoryTasks():
	case <-c.local.SupersededCtx.Done():
	}
	cancel()
	<-entered
	return instead()
}

// Start starts the shard groups. On a founder it returns when the node leads every shard and
// has set its time. On a joiner it returns when every shard's leader has answered; the node's own
// replicas start in the background, and [Cluster.Status] shows their progress. During a restore, it first waits until
// every shard is loaded.
//
// Start can be called once. After an error the caller must call Close.
func (c *Cluster) Start(ctx context.Context) error {
	ctx, leave, err := c.enterStage(ctx, starting)
	if err != nil {
		return fmt.Errorf("start shards: %w", err)
	}
	defer leave()
	if err := c.bootstrap.StopRecorder.End(); err != nil {
		return fmt.Errorf("start shards: %w", err)
	}
	view := c.Directory()
	shards := make([]*groups.Shard, len(view.Shards))
	for i := range shards {
		shards[i] = groups.NewShard(cloakroom.ShardID(i), view.Shards[i].Generation)
		c.writer.startBatcher(shards[i])
	}
	founder := c.local.IsFounder()
	if founder {
		if err := c.startFounded(ctx, view, shards); err != nil {
			c.stopShards(shards)
			return fmt.Errorf("start shards: %w", err)
		}
	}
	c.groups.Shards.Store(&shards) // from now on, RPCs for shards are answered
	if c.local.Alone() {
		c.running.Go(c.tickLoop) // stopped by shutdown
	} else {
		for _, s := range shards {
			c.running.Go(func() { c.reconciler.Run(s.Group) }) // stopped by shutdown
		}
		c.running.Go(c.readLeases.renewLeasesLoop)  // stopped by shutdown
		c.running.Go(c.reconciler.ReadReplicasLoop) // stopped by shutdown
	}
	if err := c.local.Views.Await(ctx, func(v *directory.View) bool { return !v.Restoring() }); err != nil {
		return fmt.Errorf("start shards: %w", err)
	}
	if !founder {
		if err := c.awaitShards(ctx, shards); err != nil {
			return fmt.Errorf("start shards: %w", err)
		}
	}
	if err := c.viewLeases.awaitViewLease(ctx); err != nil {
		return fmt.Errorf("start shards: %w", err)
	}
	if !founder && view.Settings.RecoveryMode == directory.Continuous {
		c.writer.awaitTime(ctx, shards)
	}
	if d := c.local.Config.Disk; d != nil && d.Check != nil {
		c.running.Go(c.replicas.WatchDisk) // stopped by shutdown
	}
	c.groups.Ready.Store(&shards)
	return nil
}

// errStage means that Enter or Start was called twice, out of order, or after Close.
var errStage = errors.New("started before, or closed")

// enterStage moves c to the next stage. The returned context also ends when c closes.
// The caller must call leave when the work of the stage is done.
func (c *Cluster) enterStage(ctx context.Context, next stage) (_ context.Context, leave func(), err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stage != next-1 {
		return nil, nil, errStage
	}
	c.stage = next
	c.busy.Add(1)
	ctx, cancel := context.WithCancel(ctx)
	release := context.AfterFunc(c.local.Ctx, cancel)
	return ctx, func() {
		release()
		cancel()
		c.busy.Done()
	}, nil
}

// startFounded starts the founder's shard replicas in parallel.
func (c *Cluster) startFounded(ctx context.Context, view *directory.View, shards []*groups.Shard) error {
	errs := make([]error, len(shards))
	var wg sync.WaitGroup
	for i, s := range shards {
		r := view.Shards[i].Replicas[0] // the founder's replica: no other has been placed yet
		wg.Go(func() { errs[i] = c.startShard(ctx, s, replica.Identity{ID: r.ID, Addr: r.Address}) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// startShard bootstraps one shard, waits until this node leads it, and sets its time.
func (c *Cluster) startShard(ctx context.Context, s *groups.Shard, self replica.Identity) error {
	m, err := c.replicas.StartMember(s.Group, self, true)
	if err != nil {
		return err
	}
	c.groups.SetMember(s.Group, m)
	return m.Found(ctx, func() error { return c.writer.setTime(ctx, s, c.local.Config.Clock.Now()) })
}

// tickLoop runs once a second until the cluster closes. It counts and signals the tick,
// advances the time of the shards that this node leads, and polls the other nodes.
func (c *Cluster) tickLoop() {
	var listening sync.WaitGroup
	defer listening.Wait()
	var busy atomic.Bool // a poll is running; it runs in the background, so that a silent node does not delay the next tick
	listen := func() {
		if !c.local.Alone() && busy.CompareAndSwap(false, true) {
			listening.Go(func() { // ends with c.local.Ctx
				c.net.Monitor.PollPeers(c.local.Ctx)
				busy.Store(false)
			})
		}
	}
	for {
		listen()
		select {
		case now := <-c.local.Config.Clock.After(local.TickInterval):
			c.local.Tick()
			c.writer.advanceTime(now)
			c.writer.sweepReservations()
			c.net.Monitor.CheckClock()
			c.net.Monitor.CountStalls()
			c.replicas.Transfers.Expire()
		case <-c.local.Ctx.Done():
			return
		}
	}
}

// shardStartTimeout is how long a starting node waits for a shard without a majority. Other
// nodes may be starting too.
const shardStartTimeout = 20 * time.Second

// shardProbeTimeout is how often the starting node checks whether further waiting can help.
const shardProbeTimeout = 4 * time.Second

// waitsForOperator reports whether a shard on disk has lost the logs of too many voters to elect a leader, so that an operator
// must recover it. A shard in memory needs one only if its backups cannot be loaded. Otherwise it restarts by itself.
func (c *Cluster) waitsForOperator(view *directory.View, s *groups.Shard) bool {
	cannotLoad := view.LoadsBackups() && (view.Loader.Failure != "" || !view.LoaderIsMember())
	return (view.StoresOnDisk(s.ID) || cannotLoad) && c.bootstrap.Recoverer.CannotElect(view, &view.Shards[s.ShardID])
}

// awaitShards returns when every shard either has a leader that answers, or has lost too many
// voters to elect one. Such a shard must not keep the node from serving the others.
func (c *Cluster) awaitShards(ctx context.Context, shards []*groups.Shard) error {
	for begun := c.local.Uptime(); ; {
		attempt, cancel := context.WithTimeout(ctx, shardProbeTimeout)
		silent, err := c.reader.probeShards(attempt, shards)
		final := attempt.Err() == nil || ctx.Err() != nil
		cancel()
		if err == nil || final {
			return err
		}
		view := c.Directory()
		if slices.ContainsFunc(silent, func(s *groups.Shard) bool {
			status, _ := c.net.Monitor.GroupStatus(s.Group, nil)
			return !c.waitsForOperator(view, s) && (status.Majority || c.local.Uptime()-begun < shardStartTimeout)
		}) {
			continue
		}
		c.logSilentShards(silent)
		return nil
	}
}

// logSilentShards logs one line about the shards without which this node starts.
func (c *Cluster) logSilentShards(silent []*groups.Shard) {
	if len(silent) == 0 {
		return
	}
	var shards, nodes []string
	for _, s := range silent {
		shards = append(shards, fmt.Sprint(s.ShardID))
		nodes = append(nodes, c.liveVoterNodes(s.ID)...)
	}
	slices.Sort(nodes)
	c.local.Logger.Error("shards without a majority: this node answers for the others, and for these once they have a leader",
		"shards", strings.Join(shards, ","), "copies on", strings.Join(slices.Compact(nodes), ", "))
}

// liveVoterNodes returns the nodes that were heard recently and hold a voter of g.
func (c *Cluster) liveVoterNodes(g directory.GroupID) (nodes []string) {
	view := c.Directory()
	group, _ := view.Group(g)
	for i := range group.Replicas {
		r := &group.Replicas[i]
		if n, _ := view.Node(r.Node); r.State == directory.Voter && view.LogSurvives(r) && c.net.Tracker.IsAlive(&n) {
			nodes = append(nodes, r.Node)
		}
	}
	return nodes
}

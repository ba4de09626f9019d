package node

import (
	"context"
	"errors"
	"fmt"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/internal/collector"
	"cloakroom/node/internal/subjects"
)

// New calls [Open] and [Node.Run]. It is meant for a node without a folder, which founds a cluster or
// joins the nodes in Config.Beside. Call [Node.Serve] afterwards to start the API server.
func New(ctx context.Context, cfg Config) (*Node, error) {
	n, err := Open(ctx, cfg)
	if err != nil {
		return nil, err
	}
	if err := n.Run(ctx); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

// Run starts an opened node and returns when it is ready: it has its keys, it sees the directory, and
// every shard answers. A node with a folder may wait indefinitely for a custodian. Call Run only once.
// After an error, call Close.
func (n *Node) Run(ctx context.Context) error {
	n.running.Add(1)
	defer n.running.Done()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(n.ctx, cancel)()
	if n.folder != nil {
		n.running.Go(func() { n.monitor.WatchStart(ctx) }) // ends when Run returns
	}
	for _, step := range append(n.firstSteps(), n.upgrader.ReachFloor, n.startShards, n.requireRecovery, n.finishRestore, n.registerAsLoader, n.finish) {
		if err := step(ctx); err != nil {
			return fmt.Errorf("start node: %w", err)
		}
	}
	return nil
}

// firstSteps returns the start-up steps that depend on whether the node has a folder, and whether it founds
// its cluster. They end when the directory is up and matches the keys.
func (n *Node) firstSteps() []func(context.Context) error {
	type steps = []func(context.Context) error
	if len(n.cfg.Beside) > 0 {
		return steps{n.copyKeys, n.openCluster, n.unseal, n.startDirectory, n.resume}
	}
	if n.folder == nil {
		return steps{n.generateKeys, n.openCluster, n.unseal, n.startDirectory, n.fillDirectory}
	}
	if n.restoring != nil {
		return steps{n.openCluster, n.awaitKeys, n.membership.Certs.Refresh, n.restoreFiles, n.unseal, n.startDirectory, n.resume}
	}
	if _, err := n.folder.Founding(); err == nil {
		return steps{n.foundKeys, n.openCluster, n.membership.Certs.Refresh, n.unseal, n.startDirectory, n.fillDirectory, n.rotator.Sync}
	}
	return steps{n.membership.JoinClient.Join, n.openCluster, n.awaitKeys, n.membership.Certs.Refresh, n.unseal, n.startDirectory, n.resume}
}

// startDirectory starts the directory. Operators can be authenticated from then on.
func (n *Node) startDirectory(ctx context.Context) error {
	n.stage.Set(Starting)
	err := n.cluster.Enter(ctx)
	if errors.Is(err, cluster.ErrRemoved) || errors.Is(err, ErrSuperseded) {
		n.unsealer.NoteRemoval()
		n.stage.Set(Removed)
	}
	if errors.Is(err, cloakroom.ErrNoKey) {
		return fmt.Errorf("%w; the keys are from a keyring.age that is older than this node's logs: stop the nodes that have them, and unseal another", err)
	}
	return err
}

// resume brings the node's keyring, and its file, to the version that the directory has committed. A node with a
// folder also warns if its configuration differs from the cluster's settings, and marks the folder as a member's.
func (n *Node) resume(ctx context.Context) error {
	if err := n.rotator.Sync(ctx); err != nil || n.folder == nil {
		return err
	}
	view := n.cluster.Directory()
	if err := n.cfg.settings().Against(len(view.Shards), &view.Settings); err != nil {
		n.cfg.Logger.Warn("this node's configuration differs from the cluster's settings, which apply", "differences", err)
	}
	return n.folder.MarkMember()
}

// startShards starts the shards. On the node that is creating a new cluster, it then removes founding.json.
func (n *Node) startShards(ctx context.Context) error {
	if err := n.unsealed.Load().subjects.Warm(); err != nil {
		return err
	}
	if err := n.keys.AcquireSubkey(ctx); err != nil {
		return err
	}
	n.keys.Confirm() // an earlier step has compared the keys with the directory
	if n.cfg.MemoryOnly {
		n.unsealed.Load().background(n.noteMemoryOnly)
	}
	if err := n.startLoader(ctx); err != nil {
		return err
	}
	if err := n.cluster.Start(ctx); err != nil || n.founding == nil {
		return err
	}
	// Every shard has its log by now. A later start would treat a shard without one as lost.
	return n.folder.RemoveFounding()
}

// finish starts the background work and declares the node ready.
func (n *Node) finish(context.Context) error {
	u := n.unsealed.Load()
	u.background(u.sweeper.Run, u.budgets.Run, u.trail.WriteCounts, u.trail.RaiseAlarms, n.platformKeys.Run)
	u.background(subjects.NewAnnouncer(u.subjects, n.feed).Run, n.updateIndex, n.monitor.WatchReadiness)
	u.background(n.rotator.Run, n.rotator.Rewrap, u.subjects.CountDuplicates, u.subjects.CountExpiring)
	if n.cfg.Network != nil {
		u.background(n.monitor.WatchOthers, n.feed.Poll)
	}
	if err := n.harden(); err != nil {
		return err
	}
	if n.auditHadEnded {
		u.trail.ReportResumed()
	}
	collector.Run() // wipes copies of the keys that start-up left on the heap
	n.ready.Store(true)
	n.stage.Set(Ready)
	u.background(u.trail.ReportHeads, n.monitor.WatchIndex)
	u.trail.StartIndexing()
	u.trail.StartCopying()
	if n.folder != nil {
		u.background(n.monitor.WatchLosses, n.upgrader.Run)
		n.background(n.monitor.WatchDisk, n.watchMembership)
	}
	return nil
}

// updateIndex builds the search index, and keeps it up to date until ctx ends.
func (n *Node) updateIndex(ctx context.Context) {
	if n.cfg.beforeIndex != nil {
		n.cfg.beforeIndex(ctx)
	}
	n.unsealed.Load().subjects.UpdateIndex(ctx)
}

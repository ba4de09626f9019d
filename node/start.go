package node

import (
	"context"
	"errors"
	"fmt"

	"cloakroom/cluster"
	"cloakroom/internal/collector"
	"cloakroom/node/budget"
	"cloakroom/node/subjects"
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
	steps := n.inMemorySteps
	if n.folder != nil {
		steps = n.folderSteps
	}
	for _, step := range append(steps(), n.acquireSealingKey, n.startShards, n.endFounding, n.finish) {
		if err := step(ctx); err != nil {
			return fmt.Errorf("start node: %w", err)
		}
	}
	return nil
}

// inMemorySteps returns the first start-up steps of a node without a folder.
func (n *Node) inMemorySteps() []func(context.Context) error {
	return []func(context.Context) error{n.openKeys, n.openCluster, n.openSubjects, n.startDirectory, n.fillDirectory}
}

// folderSteps returns the first start-up steps of a node with a folder, which founds a cluster, joins
// one or returns to one.
func (n *Node) folderSteps() []func(context.Context) error {
	if _, err := n.folder.Founding(); err == nil {
		return []func(context.Context) error{n.foundKeys, n.openCluster, n.entry.ShowNames, n.openSubjects, n.startDirectory, n.found}
	}
	return []func(context.Context) error{n.entry.Join, n.openCluster, n.awaitKeys, n.entry.ShowNames, n.openSubjects, n.startDirectory, n.resume}
}

// openSubjects builds the request path, once there are keys and a cluster.
func (n *Node) openSubjects(context.Context) (err error) {
	if err := n.trail.Attach(n.cluster, n.records, n.keys); err != nil {
		return err
	}
	n.budgets = budget.New(n.cluster.Budgets(), n.cfg.Uptime)
	n.budgets.MaxBytes, n.budgets.Logger = n.cfg.readersBytes(), n.cfg.Logger
	n.subjects, err = subjects.New(subjects.Config{
		Cluster: n.cluster, Records: n.records, Keys: n.keys, Audit: n.audit, Trail: n.trail, Feed: n.feed, Memory: n.memory,
		Budgets: n.budgets, Alone: n.cfg.Network == nil, Logger: n.cfg.Logger, Now: n.cluster.Now, Uptime: n.cfg.Uptime, Random: n.cfg.Random,
	})
	if err != nil {
		return err
	}
	n.apiService.Rights = subjects.RightsOf(n.subjects)
	n.apiService.Service, n.sweeper = n.subjects, subjects.NewSweeper(n.subjects)
	n.admin.Attach(n.cluster, n.keys, n.subjects)
	return nil
}

// startDirectory starts the directory. Operators can be authenticated from then on.
func (n *Node) startDirectory(ctx context.Context) error {
	n.stage.Set(Starting)
	defer n.admin.TellIfAlone()()
	err := n.cluster.Enter(ctx)
	if errors.Is(err, cluster.ErrRemoved) || errors.Is(err, ErrSuperseded) {
		n.entry.NoteRemoval()
		n.stage.Set(Removed)
	}
	return err
}

// resume checks the node's keys and settings against the directory, rewrites the keyring file, and marks
// the folder as a member's.
func (n *Node) resume(context.Context) error {
	if err := n.entry.CheckKeys(n.cluster.Directory()); err != nil {
		return err
	}
	view := n.cluster.Directory()
	if err := n.cfg.settings().Against(len(view.Shards), &view.Settings); err != nil {
		n.cfg.Logger.Warn("this node's configuration differs from the cluster's settings, which apply", "differences", err)
	}
	if err := errors.Join(n.entry.KeepKeyring(n.cluster.Directory()), n.folder.MarkMember()); err != nil {
		return err
	}
	return n.subjects.Warm()
}

func (n *Node) startShards(ctx context.Context) error {
	n.entry.Confirm() // an earlier step has compared the keys with the directory
	return n.cluster.Start(ctx)
}

// finish starts the background work and declares the node ready.
func (n *Node) finish(context.Context) error {
	n.background(n.sweeper.Run, n.budgets.Run, n.admin.WatchAbility)
	n.background(n.trail.WriteCounts, n.trail.RaiseAlarms)
	n.background(subjects.NewAnnouncer(n.subjects, n.feed).Run, n.subjects.UpdateIndex)
	if n.cfg.Network != nil {
		n.background(n.admin.WatchOthers, n.feed.Poll)
	}
	if err := n.harden(); err != nil {
		return err
	}
	collector.Run() // wipes copies of the keys that start-up left on the heap
	n.ready.Store(true)
	n.stage.Set(Ready)
	if n.cfg.AuditFile != "" {
		n.background(n.reportAuditHeads)
	}
	if n.folder != nil {
		n.background(n.admin.WatchLosses, n.admin.WatchDisk, n.watchMembership)
	}
	return nil
}

package node

import (
	"context"
	"fmt"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/node/folder"
	"cloakroom/node/record"
	"cloakroom/node/subjects"
	"cloakroom/snapshot"
)

// openCluster opens the cluster port and starts the background jobs that need it. It may run before
// the node has its keys, so the callbacks that encrypt look the keys up when they are called.
func (n *Node) openCluster(context.Context) (err error) {
	arena := n.memory.Arena()
	if n.feed, err = subjects.NewFeed(n.cfg.Shards, func() *cluster.Cluster { return n.cluster }, n.cfg.Uptime); err != nil {
		return err
	}
	cfg := cluster.Config{
		Node: n.cfg.Name, ClusterID: n.entry.ClusterID(), Shards: n.cfg.Shards, Version: Version(), Refusal: n.refusal,
		Clock: wallClock{n.cfg.Now}, Uptime: n.cfg.Uptime, Rand: n.cfg.Random, Logger: n.cfg.Logger,
		Machine: func(shard cloakroom.ShardID) (cluster.Machine, error) {
			return cluster.StateMachine(cluster.StateConfig{
				Slab: arena.NewSlab(fmt.Sprintf("shard %d", shard)), Watch: n.feed.Watcher(shard), SkipHash: true})
		},
		Changes: n.feed.Changes, Tokens: subjects.Tokens{Records: func() *record.Room { return n.records }},
		SealBatch: n.sealBatch, OpenBatch: n.openBatch,
		SealDirectory: n.sealDirectory, OpenDirectory: n.openDirectory,
		Refounded:    n.recordRefounding,
		Warnings:     n.admin.OwnWarnings,
		Audit:        n.trail.Serve,
		Search:       n.serveSearch,
		SealSnapshot: n.sealSnapshot, OpenSnapshot: n.openSnapshot, SnapshotSize: snapshot.Size,
		MapLog:    func(size int) ([]byte, error) { return n.memory.MapPlain("log", size) },
		UnmapLog:  n.memory.UnmapPlain,
		LogBudget: n.cfg.LogBudget, RecordMemory: n.recordMemory, Installs: n.cfg.Installs,
	}
	cfg.Settings = directory.Settings{Replication: 1, RecoveryMode: "none", LeaseMillis: leaseMillis, SinglePerson: !n.cfg.Approvals}
	if n.folder == nil { // all nodes share one process, so none runs an older release
		cfg.Settings.Level, cfg.Settings.Strict = directory.Level, true
	}
	if n.cfg.Network != nil {
		cfg.Settings.Replication = replication
		if n.founding != nil {
			cfg.Settings, cfg.Shards = n.founding.Settings, n.founding.Shards
		}
		if cfg.Network, err = n.entry.Port(); err != nil {
			return err
		}
		cfg.Network.Retire = n.awaitRetirement
		for _, other := range n.cfg.Beside {
			cfg.Network.Seeds = append(cfg.Network.Seeds, other.ClusterAddr())
		}
	}
	if n.folder != nil {
		cfg.Disk, cfg.PrepareLevel, cfg.SignLog = n.disk(), n.folder.Raise, n.signLog
	}
	if n.cluster, err = cluster.Open(cfg); err != nil {
		return err
	}
	n.entry.Attach(n.cluster)
	n.background(n.admin.WatchDates)
	if cfg.Network != nil {
		n.background(n.entry.AskClocks, n.admin.WatchClocks)
		n.background(n.entry.Tend)
	}
	if n.folder != nil {
		n.background(n.entry.FindOthers)
	}
	return nil
}

// disk returns the storage configuration of a node with a folder.
func (n *Node) disk() *cluster.Disk {
	return &cluster.Disk{
		FS: n.folder.FS(), Dir: n.folder.DirectoryDir(), Shards: n.folder.ShardsDir(), Boot: n.folder.Node().Boot,
		Raise: n.raiseBoot, Count: n.folder.SaveCount, Returning: n.founding == nil, Recovering: n.admin.RecoveryOrdered,
		Seen: n.folder.Node().DirectoryBoot, Opened: n.saveDirectoryBoot, History: n.folder.HistoryFile(),
	}
}

// saveDirectoryBoot records in node.json the boot number with which the directory's log was opened.
func (n *Node) saveDirectoryBoot(boot uint64) error {
	return n.folder.Update(func(node *folder.Node) { node.DirectoryBoot = boot })
}

// raiseBoot raises the boot number above the one that the cluster has registered. It is called when the
// folder turns out to be an old copy. The folder's earlier contents are then recognizable as old, even
// after a crash.
func (n *Node) raiseBoot(registered uint64) (boot uint64, err error) {
	err = n.folder.Update(func(node *folder.Node) {
		boot = max(node.Boot, registered) + 1
		node.Boot, node.DirectoryBoot = boot, boot
	})
	return boot, err
}

// recordMemory returns the free and total bytes of the record memory that deposits may use.
func (n *Node) recordMemory() (free, limit int64) {
	free, limit = n.memory.Arena().Free()
	return max(free-n.cfg.spareMemory, 0), limit - n.cfg.spareMemory
}

// wallClock adapts Config.Now to the clock interface of package cluster.
type wallClock struct{ now func() time.Time }

func (c wallClock) Now() time.Time { return c.now() }

// After returns a channel that receives the clock's time once d has passed.
func (c wallClock) After(d time.Duration) <-chan time.Time {
	at := make(chan time.Time, 1)
	time.AfterFunc(d, func() { at <- c.now() })
	return at
}

// serveSearch answers a search request from another node. It fails until this node is ready.
func (n *Node) serveSearch(ctx context.Context, request []byte) ([]byte, error) {
	if n.stage.Get() != Ready {
		return nil, cloakroom.ErrStarting
	}
	return n.subjects.ServeSearch(ctx, request)
}

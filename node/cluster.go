package node

import (
	"context"
	"fmt"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wire"
	"cloakroom/node/internal/search"
	"cloakroom/node/internal/subjects"
	"cloakroom/snapshot"
)

// openCluster opens the cluster port and starts the background jobs that need it. It may run before
// the node has its keys, so the callbacks that encrypt look the keys up when they are called.
func (n *Node) openCluster(context.Context) (err error) {
	arena := n.memory.Arena()
	if n.cfg.budget != nil {
		n.deposits.Store(n.cfg.budget.Records)
	}
	if n.feed, err = subjects.NewFeed(n.cfg.Shards, func() *cluster.Cluster { return n.cluster }, n.cfg.Uptime); err != nil {
		return err
	}
	cfg := cluster.Config{
		Node:      n.cfg.Name,
		ClusterID: n.local.ClusterID,
		Shards:    n.cfg.Shards,
		Version:   Version(),
		Refusal:   n.refusal,
		Clock:     wallClock{n.cfg.Now},
		Uptime:    n.cfg.Uptime,
		Rand:      n.cfg.Random,
		Logger:    n.cfg.Logger,
		Machine: func(shard cloakroom.ShardID) (cluster.Machine, error) {
			return cluster.StateMachine(cluster.StateConfig{
				Slab: arena.NewSlab(fmt.Sprintf("shard %d", shard)), Watch: n.feed.Watcher(shard), SkipHash: true, SignedStreams: true,
				BackedUp: func() uint64 { return n.cluster.Directory().BackedUp(directory.ShardGroup(shard)) }})
		},
		Changes:        n.feed.Changes,
		Tokens:         subjects.Tokens{Records: n.keys.Records},
		SealBatch:      n.storage.EncryptBatch,
		OpenBatch:      n.storage.DecryptBatch,
		SealDirectory:  n.storage.EncryptDirectory,
		OpenDirectory:  n.storage.DecryptDirectory,
		Refounded:      n.recordRefounding,
		RemovedDead:    n.recordDeadRemoval,
		Warnings:       n.monitor.OwnWarnings,
		OnMachine:      (*wire.Machine)(n.cfg.Machine),
		Usage:          n.usage,
		RecentReads:    n.recentReads,
		CaughtUp:       n.monitor.HasCaughtUp,
		PlatformReport: n.platformReport,
		Upgrade:        n.upgrader.State,
		Audit:          n.serveAudit,
		Search:         n.serveSearch,
		Index:          n.monitor.OwnIndex,
		SealSnapshot:   n.storage.EncryptSnapshot,
		OpenSnapshot:   n.storage.DecryptSnapshot,
		SnapshotSize:   snapshot.Size,
		Reads:          &n.local.Reads,
		MapLog:         func(size int) ([]byte, error) { return n.memory.MapPlain("log", size) },
		UnmapLog:       n.memory.UnmapPlain,
		LogBudget:      n.cfg.LogBudget,
		RecordMemory:   n.recordMemory,
		Reclaimable:    arena.Reclaimable,
		IndexBytes:     search.BytesPerSubject,
		IndexSize:      func() int64 { return search.Size(arena) },
		Installs:       n.cfg.Installs,
	}
	cfg.Settings, cfg.Shards = n.foundingSettings()
	if n.cfg.Network != nil {
		if cfg.Network, err = n.port(); err != nil {
			return err
		}
	}
	if n.folder != nil {
		cfg.Disk, cfg.PrepareLevel, cfg.SignLog = n.disk(), n.folder.RaiseLevel, n.storage.SignLog
		cfg.OpenBackup = n.openBackup
		cfg.MayReload = n.cfg.FindBackup != nil
		cfg.CheckBackups = n.checkCanTakeOver
	}
	if n.cfg.changeCluster != nil {
		n.cfg.changeCluster(&cfg)
	}
	if n.restoring != nil {
		cfg.Disk.Restore = n.restoring.Restore(n.restoreCommands, n.amendRestore)
		cfg.Disk.Restore.Spread = n.spreadRestore
		cfg.Disk.Restore.Read = n.noteBackupDirectory
	}
	if n.cluster, err = cluster.Assemble(cfg); err != nil {
		return err
	}
	n.local.Cluster = n.cluster // before the port opens, because the handlers in cfg use it
	if err := n.cluster.Listen(); err != nil {
		n.cluster, n.local.Cluster = nil, nil
		return err
	}
	n.startWatchers(cfg.Network != nil)
	return nil
}

// foundingSettings returns the settings and the number of shards with which this node would found a cluster.
func (n *Node) foundingSettings() (directory.Settings, int) {
	settings := directory.Settings{Replication: 1, RecoveryMode: "none", LeaseMillis: leaseMillis, SinglePerson: !n.cfg.Approvals}
	if n.folder == nil {
		settings.Level = directory.Level
		settings.Strict = true
	}
	if n.cfg.Network == nil {
		return settings, n.cfg.Shards
	}
	if n.founding != nil {
		return n.founding.Settings, n.founding.Shards
	}
	settings.Replication = replication
	return settings, n.cfg.Shards
}

// startWatchers starts the background work that needs the cluster, but no keys.
func (n *Node) startWatchers(hasNetwork bool) {
	n.background(n.monitor.WatchDates, n.compact, n.watchMemory, n.sampleReads)
	if hasNetwork {
		n.background(n.membership.Clocks.Run, n.monitor.WatchClocks, n.membership.Certs.Run)
	}
	if n.folder != nil {
		n.background(n.membership.List.Run, n.membership.Book.Run, n.sealer.Run)
	}
}

// port returns the configuration of the cluster port. It loads or creates the node's certificate.
func (n *Node) port() (*cluster.Network, error) {
	own, roots, err := n.membership.Certs.Open()
	if err != nil {
		return nil, err
	}
	network := n.cfg.Network
	conf := &cluster.Network{
		Listen:      network.Listen,
		Advertise:   n.membership.List.Advertised(),
		Carrier:     n.cfg.carrier,
		NonMembers:  n.openFiles.forPort(),
		Zone:        network.Zone,
		API:         network.API,
		Certificate: own,
		Roots:       roots,
		Gossip:      true,
		Moved:       n.membership.Book.FoundAt,
		Found:       n.membership.Book.ContactAddresses,
		Retire:      n.awaitRetirement,
		Hooks: cluster.PeerHooks{
			HandleAnonymous: n.membership.JoinServer.Serve, Keys: n.giver.Serve, Renew: n.membership.Certs.ServeRenew,
			ExchangeAddresses: n.membership.Book.ServeExchange, OfferKeys: n.membership.Book.ServeOffer, Seal: n.sealer.Serve,
			Rotation: n.rotator.Serve, NewKeys: n.giver.ServeNewKeys, Stall: n.monitor.ServeStall,
			Pin: n.membership.List.Pinned, Prove: n.keys.Prove, Unregistered: n.folder == nil, // nodes of one process join without a join token
		},
	}
	if n.folder != nil {
		conf.Boot, conf.Seeds = n.folder.Node().Boot, n.membership.Book.Others() // no seeds for a founder or an only member
	}
	for _, other := range n.cfg.Beside {
		conf.Seeds = append(conf.Seeds, other.ClusterAddr())
	}
	return conf, nil
}

// checkFolder checks the node's folder, which takes one fsync, and counts the time of that.
func (n *Node) checkFolder() error {
	began := time.Now()
	err := n.folder.Check()
	if err == nil {
		n.metrics.ObserveFsync(time.Since(began))
	}
	return err
}

// disk returns the storage configuration of a node with a folder.
func (n *Node) disk() *cluster.Disk {
	return &cluster.Disk{
		FS:         n.folder.FS(),
		Dir:        n.folder.DirectoryDir(),
		Shards:     n.folder.ShardsDir(),
		Boot:       n.folder.Node().Boot,
		Raise:      n.folder.RaiseBoot,
		Count:      n.folder.SaveCount,
		Returning:  n.founding == nil,
		Recovering: n.recoverer.RecoveryOrdered,
		Seen:       n.folder.Node().DirectoryBoot,
		Opened:     n.folder.SaveDirectoryBoot,
		Check:      n.checkFolder,
		History:    n.folder.HistoryFile(),
		Former:     n.folder.FormerFile(),
		Stopped:    n.folder.StoppedFile(),
		CheckAge:   n.checkAge,
	}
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

// serveAudit answers an audit query from another node.
func (n *Node) serveAudit(ctx context.Context, request []byte) ([]byte, error) {
	u := n.unsealed.Load()
	if u == nil {
		return nil, cloakroom.ErrSealed
	}
	return u.trail.Serve(ctx, request)
}

// serveSearch answers a search request from another node. A node that is starting answers too, because it
// may lead a shard already.
func (n *Node) serveSearch(ctx context.Context, request []byte) ([]byte, error) {
	if stage := n.stage.Get(); stage != Starting && stage != Ready {
		return nil, cloakroom.ErrStarting
	}
	return n.unsealed.Load().subjects.ServeSearch(ctx, request)
}

// recordRefounding writes an audit entry for a shard that lost all its data and started over.
func (n *Node) recordRefounding(shard cloakroom.ShardID, generation uint32) {
	if err := n.local.RecordOwn("shard-refound", fmt.Sprintf("shard %d, generation %d", shard, generation), "ok"); err != nil {
		n.cfg.Logger.Error("a shard began anew, and the audit log cannot be written", "shard", shard, "error", err)
	}
}

// recordDeadRemoval logs and audits that the setting cluster.remove_dead has removed a member.
func (n *Node) recordDeadRemoval(node string) {
	n.cfg.Logger.Warn("a dead node was removed, because its replicas are rebuilt: save its audit log if you can, then wipe its disk", "node", node)
	if err := n.local.RecordOwn("remove-dead-node", node, "ok"); err != nil {
		n.cfg.Logger.Error("a dead node was removed, and the audit log cannot be written", "node", node, "error", err)
	}
}

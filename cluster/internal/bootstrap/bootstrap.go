// Package bootstrap gets a node into its cluster, and gets groups running again that cannot do so alone.
// cluster/RECOVERY.md has the rules.
//
//   - A starting node calls [Joiner.StartDirectory] and then [Joiner.FoundOrJoin], which founds the cluster,
//     joins it, or returns to it. The [Admitter] of another node registers the new incarnation. Every step
//     is idempotent.
//   - The [Comparer] stops this node if its folder was restored from an old copy, and has therefore lost votes and writes.
//     The [DiskReporter] reports this node's log positions to the directory, so that such a copy can be recognised.
//   - The [Recoverer] restarts groups that have lost their majority. An operator looks at the result of
//     [Recoverer.Plan], and confirms it with [Recoverer.Recover]. The directory's leader calls
//     [Recoverer.RestartLostShards] for the cases that need no operator.
//   - The [StopRecorder] records where the replicas in memory end at an orderly stop, so that a load need report no loss.
//
// All are safe for concurrent use.
package bootstrap

import (
	"cloakroom/cluster/internal/dirclient"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/network"
	"cloakroom/cluster/internal/replicas"
)

// Config configures the [Components].
type Config struct {
	Local            *local.Node
	Groups           *groups.Table
	Net              *network.Network
	DirClient        *dirclient.Client
	Replicas         *replicas.Manager
	Stale            func() bool // reports whether the lease of this node's view has expired
	CatchUp          func() bool // brings this node's view up to date, and reports whether it could
	DirectoryAnswers func() bool // reports whether the directory has a working majority
}

// Components holds the components of one node.
type Components struct {
	Comparer     *Comparer
	Admitter     *Admitter
	Joiner       *Joiner
	Recoverer    *Recoverer
	DiskReporter *DiskReporter
	StopRecorder *StopRecorder
}

// New returns the components. It starts none of their loops.
func New(cfg Config) (c Components) {
	c.Comparer = &Comparer{local: cfg.Local, groups: cfg.Groups, net: cfg.Net, callers: make(map[string]string), sealed: make(map[string]verdict)}
	c.Admitter = &Admitter{local: cfg.Local, groups: cfg.Groups, net: cfg.Net, dirClient: cfg.DirClient, comparer: c.Comparer,
		stale: cfg.Stale, catchUp: cfg.CatchUp}
	c.Joiner = &Joiner{local: cfg.Local, groups: cfg.Groups, net: cfg.Net, dirClient: cfg.DirClient, replicas: cfg.Replicas,
		comparer: c.Comparer, admitter: c.Admitter}
	c.Recoverer = &Recoverer{local: cfg.Local, groups: cfg.Groups, net: cfg.Net, dirClient: cfg.DirClient, replicas: cfg.Replicas,
		directoryAnswers: cfg.DirectoryAnswers, opened: cfg.Local.Uptime(), directoryTasks: make(chan func() error)}
	c.DiskReporter = &DiskReporter{local: cfg.Local, groups: cfg.Groups, net: cfg.Net, dirClient: cfg.DirClient, replicas: cfg.Replicas}
	c.StopRecorder = newStopRecorder(cfg)
	c.Recoverer.stops = c.StopRecorder
	return c
}

package node

import (
	"context"
	"errors"
	"fmt"

	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/node/admin"
	"cloakroom/node/budget"
	"cloakroom/node/entry"
	"cloakroom/node/metrics"
	"cloakroom/securemem"
)

// Open locks the node's folder, if it has one, and opens guarded memory and the audit log. It contacts no
// other node and needs no keys. Afterwards [Node.Serve] and [Node.ServeOperators] may be called. Until
// the node is ready, their servers report its stage.
func Open(_ context.Context, cfg Config) (*Node, error) {
	cfg, err := cfg.fill()
	if err != nil {
		return nil, fmt.Errorf("configure node: %w", err)
	}
	n := &Node{cfg: cfg, gone: make(chan struct{})}
	n.retirement.asked, n.retirement.done = make(chan struct{}), make(chan struct{})
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.stage.Logger, n.apiService.node, n.metrics = cfg.Logger, n, metrics.New(n.sample, n.publicSample)
	for _, open := range []func() error{n.openFolder, n.openMemory, n.openAudit, n.openServices} {
		if err := open(); err != nil {
			return nil, errors.Join(fmt.Errorf("start node: %w", err), n.Close())
		}
	}
	return n, nil
}

func (n *Node) openMemory() (err error) {
	if n.memory, err = securemem.Open(n.cfg.Memory); err != nil || n.folder == nil {
		return err // a node without a folder is hardened later, in finish
	}
	return n.harden()
}

// harden protects the process against core dumps and debuggers. It must run before a share reaches
// the process.
func (n *Node) harden() error {
	if n.cfg.KeepDumpable {
		return nil
	}
	for _, check := range n.memory.Harden() {
		if !check.OK && n.cfg.Memory.Lock == securemem.LockRequired {
			return fmt.Errorf("harden process: %s: %s", check.Name, check.Detail)
		}
	}
	return nil
}

// openServices builds the services that answer other nodes and operators before there are keys.
func (n *Node) openServices() (err error) {
	cfg := &n.cfg
	n.entry, err = entry.New(entry.Config{
		Name: cfg.Name, Network: cfg.Network, Folder: n.folder, JoinToken: cfg.JoinToken, Settings: cfg.settings(),
		Moved: cfg.Moved, OwnTLS: cfg.OwnTLS, APINames: cfg.APINames, CertificateLife: cfg.CertificateLife, Stage: &n.stage, Memory: n.memory, Audit: n.audit,
		Logger: cfg.Logger, Now: cfg.Now, Uptime: cfg.Uptime, Random: cfg.Random, ShareFiles: cfg.ShareFiles,
	})
	if err != nil {
		return err
	}
	n.admin = admin.New(n.ctx, admin.Config{
		Name: cfg.Name, Version: Version(), Folder: n.folder, Path: cfg.Folder, SpareMemory: cfg.spareMemory,
		Stage: &n.stage, Door: n.entry, Memory: n.memory, Audit: n.audit, Trail: n.trail,
		Refusals: func(p *directory.Principal) []*budget.Refusal { return n.budgets.Refusals(p) },
		APIChain: n.apiChain, Search: func() sysapi.SearchStatus { return n.subjects.SearchStatus() },
		Able: n.checkReady, RecordOwn: n.recordOwn, Exposed: cfg.exposures, Metrics: n.metrics,
		Logger: cfg.Logger, Now: cfg.Now, Uptime: cfg.Uptime,
	})
	return n.entry.ReadShareFiles()
}

package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/node/audit"
	"cloakroom/node/folder"
	"cloakroom/node/internal/admin"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/backups"
	"cloakroom/node/internal/handover"
	"cloakroom/node/internal/keys"
	"cloakroom/node/internal/membership"
	"cloakroom/node/internal/rotation"
	"cloakroom/node/internal/seal"
	"cloakroom/node/internal/self"
	"cloakroom/node/internal/upgrade"
	"cloakroom/node/internal/workload"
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
	n.retirement.asked = make(chan chan struct{}, 1)
	n.openFiles = openFiles(openFileLimit() / max(cfg.Memory.Share, 1)) // the nodes of one process share the limit
	n.ending.sealed = make(chan struct{})
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.stage.Logger, n.metrics = cfg.Logger, metrics.New(n.sample, n.publicSample)
	for _, open := range []func() error{n.openFolder, n.openMemory, n.openAudit, n.openMembership, n.checkRestoreShare, n.openAdmin} {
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
	if checks := n.memory.Harden(); n.cfg.Memory.Lock == securemem.LockRequired {
		return unmetChecks(checks)
	}
	return nil
}

// CheckHardening hardens this process, and returns what `memory.lock: required` demands in vain, besides locked memory.
func CheckHardening() error {
	memory, err := securemem.Open(securemem.Config{Limit: 1 << 20})
	if err != nil {
		return nil // securemem.Config.CheckLock reports it
	}
	defer memory.Close()
	return unmetChecks(memory.Harden())
}

// unmetChecks returns an error with every failed check and its remedy, or nil.
func unmetChecks(checks []securemem.Check) error {
	remedies := map[string]string{
		"self_read":    " (it needs memfd_secret: Linux 5.14, before 6.5 with the boot option secretmem.enable=1; and room in the limit on locked memory)",
		"ptrace_scope": " (it needs a kernel with Yama, and kernel.yama.ptrace_scope=3 in /etc/sysctl.d)",
		"swap":         " (run `swapoff -a`, and remove swap from /etc/fstab: MemorySwapMax=0 is not enough)",
	}
	var unmet string
	for _, check := range checks {
		if !check.OK {
			unmet += check.Name + ": " + check.Detail + remedies[check.Name] + "; "
		}
	}
	if unmet == "" {
		return nil
	}
	return fmt.Errorf("harden process: %smemory.lock: required demands this, and auto does not", unmet)
}

// openAudit opens the audit log. Call it after the folder is locked, so that a second process on the same
// folder cannot touch the first one's file.
func (n *Node) openAudit() (err error) {
	cfg := n.cfg.Audit
	cfg.MaxNamedBytes = n.cfg.readersBytes()
	if path := n.cfg.AuditFile; path != "" {
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return fmt.Errorf("open audit log: %w", err)
		}
		rotation := audit.Rotation{MaxBytes: n.cfg.AuditMaxSize, Keep: n.cfg.AuditKeep, Logger: n.cfg.Logger}
		if cfg.File, cfg.After, err = audit.OpenRotating(path, rotation); err != nil {
			if filepath.Dir(path) == filepath.Clean(n.cfg.Folder) {
				err = folder.AddRemedy(n.cfg.Folder, err)
			}
			return fmt.Errorf("open audit log: %w", err)
		}
		files := audit.FileSet{Dir: filepath.Dir(path), Live: filepath.Base(path)}
		n.auditHadEnded = cfg.After.Seq > 0 && files.End() == cfg.After
	}
	n.audit, err = audit.New(cfg)
	return err
}

// openMembership builds the parts that get the node into its cluster, and let other nodes in.
func (n *Node) openMembership() (err error) {
	cfg := &n.cfg
	n.local = &self.Node{
		Name:    cfg.Name,
		Network: cfg.Network,
		Carrier: cfg.carrier,
		Folder:  n.folder,
		Context: n.ctx,
		Stage:   &n.stage,
		Memory:  n.memory,
		Audit:   n.audit,
		Logger:  cfg.Logger,
		Now:     cfg.Now,
		Uptime:  cfg.Uptime,
		Random:  cfg.Random,
	}
	if n.folder != nil {
		n.local.ClusterID = directory.ID(n.folder.Node().Cluster)
	}
	n.turns = api.NewTurns(n.memory.Pool(), &n.local.Reads, n.local.Now)
	n.keys = keys.NewManager(n.local)
	n.membership, err = membership.New(membership.Config{
		Node: n.local, Keys: n.keys, Moved: cfg.Moved,
		OwnTLS: cfg.OwnTLS, APINames: cfg.APINames, Lifetime: cfg.CertificateLife,
		JoinToken: cfg.JoinToken, JoinNames: cfg.JoinNames, JoinSettings: cfg.settings(),
	})
	if err != nil {
		return err
	}
	n.sealer = seal.NewSealer(seal.SealerConfig{
		Node: n.local, Keys: n.keys, Members: n.membership.List, Book: n.membership.Book, Inherited: cfg.SealOrder, Stop: n.stopForSeal,
	})
	_, ordered := n.sealer.Epoch()
	n.unsealer, err = seal.NewUnsealer(seal.UnsealerConfig{
		Node: n.local, Keys: n.keys, Files: cfg.ShareFiles, Commands: cfg.ShareCommands, Suspended: ordered, Older: n.olderKeyrings,
	})
	if err != nil {
		return err
	}
	n.taker, n.giver = handover.New(handover.Config{Node: n.local, Keys: n.keys, Membership: n.membership, Sealer: n.sealer, Unsealer: n.unsealer,
		MayLeaveLoopback: cfg.MayLeaveLoopback})
	n.rotator, n.rekeyer = rotation.New(rotation.Config{Node: n.local, Keys: n.keys, Unsealer: n.unsealer, Book: n.membership.Book})
	n.storage = keys.NewStorageCipher(n.keys, n.rotator.CatchUp)
	return nil
}

// openAdmin builds the parts that answer operators while the node is sealed.
func (n *Node) openAdmin() error {
	n.upgrader = upgrade.New(n.local)
	n.platformKeys = workload.NewRefresher(n.local)
	n.verifier = &workload.Verifier{RefreshSoon: n.platformKeys.RefreshSoon, Uptime: n.local.Uptime}
	cfg := admin.Config{
		BackupTo:       cmp.Or(n.cfg.Machine, &sysapi.Machine{}).BackupTo,
		PlatformKeys:   n.platformKeys,
		Turns:          n.turns,
		Node:           n.local,
		Version:        Version(),
		RecordMemory:   n.recordMemory,
		Keys:           n.keys,
		Sealer:         n.sealer,
		Unsealer:       n.unsealer,
		Members:        n.membership.List,
		Book:           n.membership.Book,
		Certs:          n.membership.Certs,
		Clocks:         n.membership.Clocks,
		Joins:          n.membership.JoinServer,
		Joiner:         n.membership.JoinClient,
		Restoring:      n.restoring != nil,
		Giver:          n.giver,
		Taker:          n.taker,
		Rotator:        n.rotator,
		Upgrader:       n.upgrader,
		Ready:          n.CheckReady,
		Unaccepted:     n.UnacceptedRestore,
		EarlierRestore: n.EarlierRestore,
		Backups:        func() *backups.Saver { return n.unsealed.Load().backups },
		StageNewKeys:   n.stageNewKeys,
		Restart:        n.restartForNewKeys,
		APIChain:       n.cfg.apiChain,
		Exposed:        n.cfg.exposures,
		ShareInFolder:  n.cfg.ShareInFolder,
		Metrics:        n.metrics,
		Service: func() *admin.Service {
			if u := n.unsealed.Load(); u != nil {
				return u.admin
			}
			return nil
		},
	}
	n.authorizer = admin.NewAuthorizer(cfg)
	n.monitor = admin.NewMonitor(cfg)
	n.recoverer = admin.NewRecoverer(cfg)
	return nil
}

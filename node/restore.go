package node

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk"
	"cloakroom/internal/backup"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
	"cloakroom/node/folder"
	"cloakroom/node/internal/admin"
	"cloakroom/node/internal/backups"
	"cloakroom/node/internal/membership"
	"cloakroom/node/internal/seal"
	"cloakroom/securemem"
)

type (
	// BackupSource is a backup to restore.
	BackupSource = backups.Input
	// BackupContents counts what [VerifyBackup] has opened.
	BackupContents = backups.Contents
)

// ErrNotEmpty says that a folder holds files that a restore must not touch.
var ErrNotEmpty = folder.ErrNotEmpty

// VerifyBackup decrypts every record that a restore of the set would read. It needs no node.
// keepDumpable is as in [InitConfig].
func VerifyBackup(set *backup.Set, open backups.Opener, shares [][]byte, keepDumpable bool, progress func(done, of int)) (*BackupContents, error) {
	return ExtractAuditLogs(set, open, shares, "", keepDumpable, progress)
}

// ExtractAuditLogs is [VerifyBackup] that also writes the audit logs into dir, unless that is "".
func ExtractAuditLogs(set *backup.Set, open backups.Opener, shares [][]byte, dir string, keepDumpable bool, progress func(done, of int)) (_ *BackupContents, err error) {
	memory, err := securemem.Open(securemem.Config{Limit: 1 << 20})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, memory.Close()) }()
	if !keepDumpable {
		memory.Harden()
	}
	return backups.Verify(memory, set, open, shares, dir, progress)
}

// RestoreConfig configures [PrepareRestore].
type RestoreConfig struct {
	Folder, Name string
	Backups      []BackupSource
	AuditPieces  []backup.StoredPiece
	Before       time.Time          // if set, the people come from a backup that was complete before then
	Cluster      string             // the fingerprint that the backups must have; "" accepts any
	Progress     func(done, of int) // may be nil

	// SaveToken, if set, gets a new bearer token for each role of a single-person cluster and for its application.
	// The restore adds principals for them. The node must then unseal itself with a share file or command.
	SaveToken func(RoleToken) error
	Memory    securemem.Config // for those tokens

	// RevokeOldTokens gives those tokens to the roles' existing principals instead, and ends their other tokens.
	RevokeOldTokens bool
	// OldDisksWiped records that the disks of the former nodes are wiped or destroyed.
	OldDisksWiped bool

	// Nodes, if above 1, makes the restore wait for so many nodes. It is refused if they cannot hold Replication copies of each
	// shard in Limit bytes of record memory each. A Limit of 0 is not known.
	Nodes, Replication int
	Limit              int64
}

// PreparedRestore is the result of [PrepareRestore].
type PreparedRestore struct {
	Cluster      string    `json:"cluster"`                // the cluster's fingerprint
	Fingerprint  string    `json:"fingerprint"`            // of the new node's TLS key
	Subjects     uint64    `json:"subjects"`               // before later erasures are applied
	Memory       int64     `json:"memory"`                 // an estimate of the record memory that the node needs, in bytes
	Nodes        int       `json:"nodes,omitempty"`        // at most how many nodes with RestoreConfig.Limit hold the shards; 0: none do, or the limit is not known
	ErasedLater  uint64    `json:"erased_later,omitempty"` // pseudonyms erased from ShardsTime to the newest shards, even of later sign-ups
	ShardsTime   time.Time `json:"shards_time"`            // later writes are lost
	UnknownSince time.Time `json:"unknown_since"`          // later erasures, revocations and flags are unknown
	AuditTime    time.Time `json:"audit_time,omitzero"`
	Threshold    int       `json:"threshold"`
	Shares       string    `json:"shares"` // the fingerprint of the shares that unseal the restored node
	Files        []string  `json:"files"`  // the newest first
	Warnings     []string  `json:"warnings,omitempty"`

	EarlierRestore *sysapi.EarlierRestore `json:"earlier_restore,omitempty"` // set if the backup is of a restored cluster

	Setup map[string]string `json:"-"` // [Config.Setup] of the node that took the newest backup
}

// PrepareRestore checks backups, and makes the folder of a sealed node from them. Once that node has its keys, it
// restores the cluster and is its only member. The folder must be empty, or hold an unfinished restore.
func PrepareRestore(cfg RestoreConfig) (*PreparedRestore, error) {
	if cfg.Folder == "" || !cloakroom.ValidName(cfg.Name) {
		return nil, errors.New("restore: the node needs node.data and a valid node.name")
	}
	tokens, err := cfg.newTokens()
	if err != nil {
		return nil, err
	}
	owner := folder.ForeignOwner(cfg.Folder)
	defer owner.Restore(cfg.Folder, "") // if this fails for lack of CAP_CHOWN, the node's first start says how to fix it
	f, set, err := backups.Prepare(backups.Order{FS: disk.OS(), Folder: cfg.Folder, Name: cfg.Name, Sources: cfg.Backups, Pieces: cfg.AuditPieces, Before: cfg.Before,
		Fingerprint: cfg.Cluster, TokenHashes: tokens, Progress: cfg.Progress, Check: cfg.checkNodes,
		Choices: backups.Choices{RevokeOldTokens: cfg.RevokeOldTokens, OldDisksWiped: cfg.OldDisksWiped, Nodes: cfg.Nodes}})
	if err != nil {
		return nil, fmt.Errorf("restore: %w", folder.AddRemedy(cfg.Folder, err))
	}
	shares := set.Files[0].KeyringHeader.Recovery
	made := &PreparedRestore{Cluster: set.People.Fingerprint(), Subjects: set.People.Subjects, Threshold: shares.Threshold, Shares: shares.Fingerprint(),
		ShardsTime: time.UnixMilli(set.People.Created).UTC(), UnknownSince: time.UnixMilli(set.Known()).UTC(), Warnings: set.Warnings, Setup: set.Files[0].Setup,
		ErasedLater: set.Newest.ErasedSince(set.People), Memory: set.People.Memory(), Nodes: cfg.nodesFor(set.People, set.People.Memory())}
	made.EarlierRestore = describeRestores(set.EarlierRestores())
	for _, file := range set.Files {
		made.Files = append(made.Files, file.Name)
	}
	if from := set.Audit(); from != nil {
		set.AuditTime = max(set.AuditTime, from.Created)
	}
	if set.AuditTime > 0 {
		made.AuditTime = time.UnixMilli(set.AuditTime).UTC()
	}
	made.Fingerprint, err = membership.EnsureKey(f, rand.Reader)
	return made, errors.Join(err, f.Close())
}

// newTokens passes a new token for each standalone role to SaveToken, and returns their hashes.
func (cfg *RestoreConfig) newTokens() (hashes map[string]directory.Digest, err error) {
	if cfg.SaveToken == nil {
		return nil, nil
	}
	memory, err := securemem.Open(cfg.Memory)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, memory.Close()) }()
	hashes = map[string]directory.Digest{}
	for _, r := range standaloneRoles() {
		token, err := admin.GenerateToken(memory)
		if err != nil {
			return nil, err
		}
		token.Use(func(b []byte) { hashes[r.name] = securemem.SHA256(b) })
		if err := cfg.SaveToken(RoleToken{r.name, token}); err != nil {
			return nil, err
		}
	}
	return hashes, nil
}

// standaloneRoles returns the first principals of a single-person cluster with an application.
func standaloneRoles() []role { return append(rolesOf(true, 0), appRole(nil)) }

// Restoring reports whether a folder holds a node that has not finished its restore.
func Restoring(dir string) bool {
	node, _ := folder.Inspect(disk.OS(), dir)
	return node.Restoring
}

// RestoreIsReplaceable is [Restoring] for a restore that another may replace. That of `recover --new-keys` may have the
// only copy.
func RestoreIsReplaceable(dir string) bool { return folder.RestoreIsReplaceable(disk.OS(), dir) }

// openRestore reads the backups of an unfinished restore. A restore is atomic, like a founding: the node
// acknowledges nothing until it has loaded every shard or called spreadRestore, and a start before that begins again.
func (n *Node) openRestore() (err error) {
	if err := n.folder.AdoptNewKeys(); err != nil {
		return fmt.Errorf("adopt new keys: %w", err)
	}
	if err := n.folder.ResetRestore(); err != nil || !n.folder.Node().Restoring {
		return err
	}
	if n.restoring, err = backups.Load(n.folder, n.cfg.OwnRestore); err != nil {
		return fmt.Errorf("%w: run 'cloakroom backup restore' again", err)
	}
	n.cfg.Logger.Info("this node restores a cluster once it has its keys", "backup", time.UnixMilli(n.restoring.Known()).UTC())
	return nil
}

// checkRestoreShare refuses a restore that adds new bearer tokens, unless the node was started with a valid share file.
// Otherwise anybody who can write to the folder could prepare such a restore, and get access once custodians unseal.
// A share command counts only if this process has prepared the restore.
func (n *Node) checkRestoreShare() error {
	if n.restoring == nil || len(n.restoring.TokenHashes) == 0 {
		return nil
	}
	if have, _ := n.unsealer.OwnShares(); have == 0 || len(n.cfg.ShareFiles) == 0 && !n.cfg.OwnRestore {
		return fmt.Errorf("this restore needs the share that the cluster had when the backup was taken, of the set %s: name it with --share-file, or repeat --restore with --share-command",
			n.restoring.Files[0].KeyringHeader.Recovery.Fingerprint())
	}
	return nil
}

// restoreFiles checks the backups against their keys, and writes their audit logs.
func (n *Node) restoreFiles(ctx context.Context) error {
	ring := n.keys.Keyring()
	if err := n.restoring.Check(ring); err != nil {
		return err
	}
	if err := n.restoring.RestoreAudit(ctx, n.folder.FS(), n.cfg.AuditFile, ring, n.cfg.Logger); err != nil {
		return fmt.Errorf("restore the audit logs: %w", err)
	}
	return n.local.RecordOwn("restore", "backup "+fmt.Sprintf("%x", n.restoring.Files[0].Hash[:]), "intent")
}

// olderKeyrings returns the keyring files with the retired epochs that an unfinished restore needs.
func (n *Node) olderKeyrings() [][]byte {
	if n.restoring == nil || !n.folder.Node().Restoring {
		return nil
	}
	return n.restoring.OlderKeyrings()
}

// openBackup implements cluster.Config.OpenBackup.
func (n *Node) openBackup(path string, g directory.GroupID) (*cluster.BackupPart, error) {
	if r := n.loader.loaded.Load(); r != nil && r.Name == path {
		return backups.OpenPartWith(r.Open, n.local.ClusterID, g, n.keys.Keyring())
	}
	return backups.OpenPart(n.folder.FS(), path, n.local.ClusterID, g, n.keys.Keyring())
}

// finishRestore waits until every shard has loaded its state, however long that takes, and deletes the copies of the backups.
// The log says why a shard cannot.
func (n *Node) finishRestore(ctx context.Context) error {
	if n.folder == nil || !n.folder.Node().Restoring && !n.folder.RestoreIsSpread() {
		return nil
	}
	log := n.cfg.Logger
	if n.folder.Node().Restoring {
		loaded := func() bool {
			return !slices.ContainsFunc(n.cluster.Directory().Shards, func(s directory.ShardInfo) bool { return s.Seed != nil || !n.cluster.Leads(s.ID) })
		}
		if !wait.Until(ctx, math.MaxInt64, loaded) {
			return ctx.Err()
		}
		if err := n.storeOnlyCopy(ctx); err != nil {
			return err
		}
		if err := n.recordRestore(); err != nil {
			return err
		}
		people := 0 // only a node with every shard can count them
		for _, s := range n.cluster.Status().Shards {
			people += s.Subjects
		}
		log = log.With("people", people)
	}
	if view := n.cluster.Directory(); view.AwaitsAcceptance() {
		if n.cfg.Setup == nil { // `up` knows whether it was given the flag, and gives its own advice
			log = log.With("hint", "it shows values once that is accepted, with --accept-unknown-erasures")
		}
		log.Warn("the cluster is restored, and does not know later erasures",
			"unknown_since", time.UnixMilli(view.Restore.Known).UTC(), "scheduled_erasures", view.Flags.Count(directory.ScheduledErasure))
		if earlier := n.EarlierRestore(); earlier != nil && n.cfg.Setup == nil { // `up` prints it with its advice
			n.cfg.Logger.Warn("the backup is of a restored cluster", "hint", earlier.String())
		}
	}
	return n.folder.EndRestore()
}

// UnacceptedRestore returns the time after which a restored cluster may lack erasures. It returns the zero
// time if the cluster was not restored, or once custodians have accepted the restore.
func (n *Node) UnacceptedRestore() time.Time {
	if n.restoring != nil && n.folder.Node().Restoring {
		return time.UnixMilli(n.restoring.Known()).UTC()
	}
	if n.stage.Unsealed() == nil {
		if view := n.cluster.Directory(); view.AwaitsAcceptance() {
			return time.UnixMilli(view.Restore.Known).UTC()
		}
	}
	return time.Time{}
}

// AcceptRestore accepts that a restore lacks the erasures and the people that came after its backups. The node must
// be ready, and its share files or commands must be enough to unseal it, since they stand for the custodians.
func (n *Node) AcceptRestore(ctx context.Context) error {
	if n.UnacceptedRestore().IsZero() {
		return nil
	}
	if have, needed := n.unsealer.OwnShares(); have == 0 || have < needed {
		return errors.New("accepting a restore takes the share: name it with --share-file or --share-command")
	}
	if !n.unsealer.UsedOwnShares() { // the share commands have not run yet, so their shares are unchecked
		file, err := n.folder.Keyring()
		if err := errors.Join(append(seal.CheckCommands(ctx, n.memory, file, n.cfg.ShareCommands), err)...); err != nil {
			return fmt.Errorf("accepting a restore takes the share: %w", err)
		}
	}
	if shards := n.lossesOfRestore(); len(shards) > 0 {
		if _, err := n.cluster.AcceptLoss(ctx, shards, true); err != nil {
			return err
		}
	}
	return n.recoverer.AcceptRestore(ctx)
}

// lossesOfRestore lists the shards that have the loss which a restore gives them. A shard that was lost in memory since then
// may lack more, which the operator has not seen.
func (n *Node) lossesOfRestore() (shards []cloakroom.ShardID) {
	for _, l := range n.cluster.Losses() {
		if !l.InMemory() {
			shards = append(shards, l.Shard)
		}
	}
	return shards
}

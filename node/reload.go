package node

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/internal/backup"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/admin"
)

// With recovery.mode none, a shard is lost when all its nodes have stopped. A node with Config.FindBackup then loads it from
// a backup. Unlike a restore, that keeps the directory, so all its erasures, flags and revocations apply.
// "Loading from backups" in cluster/RECOVERY.md has the rules.

// StoredBackup is a backup that can be read several times.
type StoredBackup struct {
	Name string
	Open func() (io.ReadSeekCloser, error)
	// Expire, if set, lets the backups up to this one be deleted at their maximum age. Those from before a loss stay otherwise.
	Expire func(context.Context) error
}

// BackupQuery describes the cluster for which [Config.FindBackup] looks.
type BackupQuery struct {
	Fingerprint string
	Saved       bool // there must be a backup, so none is an error
	Loading     bool // shards are lost; otherwise the node only checks what its next start would find
}

// StoredDirectory is the directory in a node's folder, for [Config.CheckAge].
type StoredDirectory struct {
	Fingerprint string // of the cluster
	View        *directory.View
	Index       uint64 // of the last command in its log
}

// backupLoader is the state of a node that loads lost shards.
type backupLoader struct {
	mu      sync.Mutex // held from a look at the folder until the directory has the result
	failure string     // the last one that was logged

	loaded         atomic.Pointer[loadedBackup] // nil until this run has loaded a shard
	storedOnlyCopy atomic.Bool
}

// loadedBackup is a backup that the node has read whole.
type loadedBackup struct {
	*StoredBackup
	archive *backup.Archive
}

// MemoryOnly reports whether the cluster's recovery.mode is none.
func (n *Node) MemoryOnly() bool { return n.cluster.Directory().Settings.RecoveryMode == "none" }

// Losses lists the shards that are stopped, or have a loss that nobody has accepted.
func (n *Node) Losses() []sysapi.Loss { return n.monitor.Losses() }

// OnlyMember reports whether the cluster has no other node.
func (n *Node) OnlyMember() bool { return n.isOnlyMemberOf(n.cluster.Directory()) }

func (n *Node) isOnlyMemberOf(view *directory.View) bool {
	return !slices.ContainsFunc(view.Nodes, func(other directory.NodeInfo) bool {
		return other.Active() && other.Name != n.cfg.Name
	})
}

// LoadedBackup describes the backup from which this run has last loaded shards. The time is zero if there is none.
func (n *Node) LoadedBackup() (began time.Time, people uint64) {
	if l := n.loader.loaded.Load(); l != nil {
		return time.UnixMilli(l.archive.Created).UTC(), l.archive.Subjects
	}
	return time.Time{}, 0
}

// isLoader reports whether this node loads the shards that the cluster loses.
func (n *Node) isLoader(view *directory.View) bool {
	return n.cfg.FindBackup != nil && view.KeepsShardsInMemory() && view.MayBeLoader(n.cfg.Name)
}

// startLoader loads the shards if this node alone had them, before any caller can see them empty. It then starts the loop
// for shards that are lost later, or together with other nodes.
func (n *Node) startLoader(ctx context.Context) error {
	if n.folder == nil {
		return nil
	}
	if n.cfg.beforeLoad != nil {
		n.cfg.beforeLoad(ctx)
	}
	view := n.cluster.Directory()
	if n.cfg.FindBackup == nil {
		return n.resignAsLoader(ctx, view)
	}
	restores := n.restoring != nil || n.folder.RestoreIsSpread()
	if !restores && view.MayLackLoader() && n.isLoader(view) { // lost shards wait for this record
		if err := n.setLoader(ctx, n.loaderRecord()); err != nil {
			n.cfg.Logger.Warn("this node is not yet recorded as the one that loads backups, and tries again", "error", err)
		}
	}
	if !restores && n.cluster.LostHere() && view.MayBeLoader(n.cfg.Name) {
		err := n.reload(ctx)
		triesAgain := !n.OnlyMember() // the directory may need this node's vote
		if err != nil && !triesAgain {
			return err
		}
	}
	n.unsealed.Load().background(n.watchBackups)
	return nil
}

// reload gives the lost shards the states in the backup that Config.FindBackup returns, or else restarts them empty.
func (n *Node) reload(ctx context.Context) error {
	view := n.cluster.Directory()
	savedAnywhere := view.Backup != nil && !n.cfg.BackupsWereOff
	saved := hasFoundBackup(view) || savedAnywhere
	stored, err := n.cfg.FindBackup(ctx, BackupQuery{Fingerprint: n.ClusterFingerprint(), Saved: saved, Loading: true})
	if err != nil {
		return fmt.Errorf("load the people: %w", err)
	}
	if stored == nil {
		return n.cluster.RestartLostShards(ctx)
	}
	a, err := n.checkStored(stored, view)
	if err != nil {
		return fmt.Errorf("load the people: %w; to use an older backup, move this one out of its folder", err)
	}
	if err := n.checkNoneIsNewer(a, view); err != nil {
		return fmt.Errorf("load the people: %w", err)
	}
	n.loader.loaded.Store(&loadedBackup{stored, a})
	target := fmt.Sprintf("backup %x", a.Hash[:])
	if err := n.local.RecordOwn("recover", target, "intent"); err != nil {
		return err
	}
	from := cluster.Reload{File: stored.Name, Began: a.Created, Complete: n.isComplete(a, view), Indexes: shardIndexes(a)}
	err = n.cluster.ReloadLostShards(ctx, from)
	if err == nil && stored.Expire != nil {
		if err := stored.Expire(ctx); err != nil {
			n.cfg.Logger.Warn("the backups from before this load will not be deleted", "error", err)
		}
	}
	return errors.Join(err, n.local.RecordOwn("recover", target, problem.Outcome(err)))
}

// checkNoneIsNewer returns an error if the loader has seen a newer backup than a, as when an old copy of the folder is
// mounted. Several nodes report a loss after every crash, so nobody would notice.
func (n *Node) checkNoneIsNewer(a *backup.Archive, view *directory.View) error {
	l := view.Loader
	if n.OnlyMember() || l == nil || l.Backup == nil {
		return nil
	}
	if cmp.Or(cmp.Compare(a.Began, l.Backup.Began), cmp.Compare(a.Created, l.Backup.At)) >= 0 {
		return nil
	}
	return fmt.Errorf("%s lacks the backup of %s, and has only older ones: mount the disk that has it, or copy it there; "+
		"only if it is lost or damaged, run `cloakroom backup forget %s`, which gives up the writes after %s",
		n.cfg.BackupFolder, formatMillis(l.Backup.At), l.Folder, formatMillis(a.Created))
}

func formatMillis(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }

// hasFoundBackup reports whether the directory knows that a loader's folder has had a backup.
func hasFoundBackup(view *directory.View) bool {
	return view.Loader != nil && view.Loader.Backup != nil
}

// isComplete reports whether the node has noted at its last stop that a has every write.
func (n *Node) isComplete(a *backup.Archive, view *directory.View) bool {
	if view.IsLoader(n.cfg.Name) && view.Loader.Complete == a.Hash {
		return true
	}
	// Each start raises Restarts before it accepts a write.
	return hex.EncodeToString(a.Hash[:]) == n.cfg.CompleteBackup && a.Restarts == view.Restarts()
}

// checkStored reads a whole backup. It returns an error unless the directory's ledger has all erasures since then.
func (n *Node) checkStored(stored *StoredBackup, view *directory.View) (*backup.Archive, error) {
	a, err := readStored(stored, func(file io.ReadSeeker) (*backup.Archive, error) { return backup.Read(file, nil) })
	if err != nil {
		return nil, err
	}
	return a, n.checkHistory(a, view)
}

func readStored(stored *StoredBackup, read func(io.ReadSeeker) (*backup.Archive, error)) (*backup.Archive, error) {
	file, err := stored.Open()
	if err != nil {
		return nil, err
	}
	defer file.Close()
	a, err := read(file)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", stored.Name, err)
	}
	a.Name = stored.Name
	return a, nil
}

// checkHistory returns an error unless the cluster has the keys for a, and a is from its own past.
func (n *Node) checkHistory(a *backup.Archive, view *directory.View) error {
	if err := admin.CheckBackupKeys(a, view.ClusterID, n.keys.Keyring()); err != nil {
		return err
	}
	ofOtherLineage := !view.Lineage.Follows(&directory.Lineage{ID: a.Lineage})
	ofOtherCopy := a.Began >= view.Epoch || a.Starts.Diverge(view.Starts, a.Began)
	if ofOtherLineage || ofOtherCopy {
		return fmt.Errorf("%s was saved by another copy of this node, so this folder may lack erasures: "+
			"if the folder is an old copy, restore the backups into a new one with --restore", a.Name)
	}
	return nil
}

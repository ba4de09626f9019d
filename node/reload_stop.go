package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/internal/dates"
	"cloakroom/internal/wait"
)

// backupPollInterval is how often a stopping node looks for the backup that it waits for.
const backupPollInterval = 500 * time.Millisecond

// ErrUnsavedWrites says that a stopping node had the last copy of writes that no backup has.
var ErrUnsavedWrites = errors.New("the writes since the last backup are lost, because this node kept them only in memory")

// AwaitBackup prepares the stop of a node whose cluster loads its shards from backups. It closes the API. If no backup can
// be taken after this stop, it waits for one until ctx ends. It returns [ErrUnsavedWrites] if writes are lost.
//
// Call it after [Node.Leave]. save, which may be nil, tries once to take a backup.
func (n *Node) AwaitBackup(ctx context.Context, save func(context.Context)) error {
	if n.Stage() != Ready {
		return nil
	}
	if view := n.cluster.Directory(); !n.isLoader(view) && !view.LoadsBackups() {
		return nil
	}
	if err := n.Shut(); err != nil {
		return err
	}
	saved, effect := n.waitForBackup(ctx, save)
	switch {
	case len(effect.LastCopy) > 0:
		return unsavedError(saved, len(effect.LastCopy), len(n.cluster.Directory().Shards))
	case len(effect.Unsaved) > 0 && effect.TakesMajority:
		n.cfg.Logger.Warn("no backup has the latest writes: keep the other nodes running, and start this one again")
	case len(effect.Unsaved) == 0 && saved.At != 0 && !effect.CanBackUp:
		n.cfg.Logger.Warn("no further backup can be taken, and none is needed: the last one has every write of this node")
	case len(effect.Unsaved) == 0 && saved.At != 0 && n.OnlyMember():
		n.noteComplete(context.WithoutCancel(ctx), saved.Hash)
	}
	return nil
}

// waitForBackup returns the backup that the next start would load, and what the stop does, once waiting cannot help any more.
func (n *Node) waitForBackup(ctx context.Context, save func(context.Context)) (directory.Backup, cluster.StopEffect) {
	var requested uint64 // the epoch of the first request
	var lastSeen directory.Digest
	for {
		saved := n.nextLoad(context.WithoutCancel(ctx))
		effect := n.cluster.StopEffect(context.WithoutCancel(ctx), saved.Indexes)
		if len(saved.Indexes) > 0 && n.cluster.Directory().AwaitsAcceptance() {
			// Such a cluster stores no value, and only rewraps its records.
			effect.Unsaved = nil
			effect.LastCopy = nil
		}
		answered := requested > 0 && saved.Began >= requested
		hasAll := len(effect.Unsaved) == 0 && (effect.HoldsAll || answered)
		newWritesGoOn := answered && effect.OthersStay // so no backup would ever have all
		if hasAll || newWritesGoOn || !n.shouldWait(effect, save != nil) || ctx.Err() != nil {
			if answered && !n.OnlyMember() {
				_ = wait.For(ctx, backupPollInterval) // other stopping nodes need this one's vote to learn of the backup
			}
			return saved, effect
		}
		if requested == 0 || saved.Hash != lastSeen {
			epoch, err := n.cluster.RequestBackup(ctx)
			if err == nil && requested == 0 {
				requested = epoch
				n.cfg.Logger.Warn("the node waits for a backup before it stops; if no job takes one, run `cloakroom backup save` now; a second signal ends it immediately",
					"folder", n.backupFolder())
			}
			lastSeen = saved.Hash
		}
		if save != nil {
			save(ctx)
		}
		_ = wait.For(ctx, backupPollInterval) // the next round returns
	}
}

// shouldWait reports whether a backup can be taken now, but not after this stop.
func (n *Node) shouldWait(effect cluster.StopEffect, hasOwnJob bool) bool {
	view := n.cluster.Directory()
	if !n.isLoader(view) {
		return effect.CanBackUp && effect.LoaderRuns && effect.TakesMajority
	}
	// Without the loader, no node learns of a further backup. Its own job has saved a last one already.
	hasJob := slices.ContainsFunc(view.BackupStores, func(s directory.BackupStore) bool { return s.EverySec > 0 })
	awaitsOtherJob := hasJob && !hasOwnJob
	return effect.CanBackUp && (effect.TakesMajority || awaitsOtherJob)
}

// nextLoad returns the backup that the next start would load, or the zero value.
func (n *Node) nextLoad(ctx context.Context) directory.Backup {
	var found *directory.Backup
	if n.isLoader(n.cluster.Directory()) {
		ctx, cancel := context.WithTimeout(ctx, 2*reportTimeout)
		defer cancel()
		found, _ = n.checkBackups(ctx, false) // it has logged a failure
	}
	if l := n.cluster.Directory().Loader; found == nil && l != nil {
		found = l.Backup // a folder that is away may be back by then
	}
	if found == nil {
		return directory.Backup{}
	}
	return *found
}

func (n *Node) backupFolder() string {
	if l := n.cluster.Directory().Loader; l != nil {
		return l.Folder
	}
	return n.cfg.BackupFolder
}

func unsavedError(saved directory.Backup, lost, shards int) error {
	since := "there is no backup that the next start could load"
	if saved.At != 0 {
		since = "that backup is from " + dates.Stamp(time.UnixMilli(saved.At))
	}
	return fmt.Errorf("%w: %s, and %d of %d shards have changed", ErrUnsavedWrites, since, lost, shards)
}

// noteComplete records that the backup with that hash has every write. Without the note, the next start reports a loss.
func (n *Node) noteComplete(ctx context.Context, hash directory.Digest) {
	n.loader.mu.Lock()
	defer n.loader.mu.Unlock()
	record := n.loaderRecord()
	record.Complete = hash
	if err := n.setLoader(ctx, record); err != nil {
		n.cfg.Logger.Warn("the last backup has every write, but the next start will report a loss", "error", err)
	}
}

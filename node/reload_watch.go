package node

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/internal/backup"
)

const (
	// The loader looks at its folder after each backup, and at least every folderCheckInterval.
	folderCheckInterval = time.Minute
	// lostCheckInterval is how often it asks whether a shard is lost, while its view stays the same.
	lostCheckInterval = time.Second
	// After a failure, it waits from lostCheckInterval up to maxLoadPause.
	maxLoadPause = 15 * time.Second
	// reportTimeout bounds a report to the directory.
	reportTimeout = 5 * time.Second
)

// watchBackups loads the shards that the cluster has lost, and tells the directory which backup it would load, until ctx ends.
func (n *Node) watchBackups(ctx context.Context) {
	ticker := time.NewTicker(lostCheckInterval)
	defer ticker.Stop()
	firstEpoch := n.cluster.Directory().Epoch
	var checked *directory.Backup // the cluster's last backup at the last check
	var nextLoad, nextCheck time.Duration
	pause := lostCheckInterval
	for {
		changed := n.cluster.ViewChanged()
		view := n.cluster.Directory()
		now := n.cfg.Uptime()
		var err error
		switch {
		case view.Restoring() || now < nextLoad:
		case !n.isLoader(view):
			err = n.resignAsLoader(ctx, view)
		case n.cluster.HasStrandedShards(ctx):
			err = n.reviveStranded(ctx)
			nextCheck = 0
		case len(n.cluster.LostShards(ctx)) > 0:
			err = n.reloadAndReport(ctx)
			nextCheck = 0
		case n.Stage() == Ready && (view.Backup != checked || now >= nextCheck):
			if view.Loader != nil && !view.IsLoader(n.cfg.Name) {
				// The former loader may have had a newer backup. After a failure, the job saves at its usual time.
				_, _ = n.cluster.RequestBackup(ctx)
			}
			savedInThisRun := view.Backup != nil && view.Backup.Began >= firstEpoch
			if _, err = n.checkBackups(ctx, savedInThisRun); err == nil {
				checked = view.Backup
				nextCheck = now + folderCheckInterval
				pause = lostCheckInterval
			}
		}
		if err != nil {
			nextLoad = n.cfg.Uptime() + pause
			pause = min(2*pause, maxLoadPause)
		}
		select {
		case <-changed:
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

// reloadAndReport loads the lost shards, or tells the directory why it cannot.
func (n *Node) reloadAndReport(ctx context.Context) error {
	failure := n.reload(ctx)
	if failure == nil {
		n.cluster.AnnounceUndo(ctx) // the job then saves the new history, by which the nodes judge their stops
		return nil
	}
	n.loader.mu.Lock()
	defer n.loader.mu.Unlock()
	_ = n.reportBackups(ctx, nil, failure) // the next attempt reports again
	return failure
}

// checkBackups returns the backup that this node would load now, or nil, and reports it to the directory.
func (n *Node) checkBackups(ctx context.Context, mustExist bool) (*directory.Backup, error) {
	n.loader.mu.Lock()
	defer n.loader.mu.Unlock()
	found, failure := n.findLoadable(ctx, mustExist)
	if err := n.reportBackups(ctx, found, failure); failure == nil {
		return found, err
	}
	return found, failure
}

// findLoadable describes the backup that this node would load now. It reads only the backup's beginning and end.
func (n *Node) findLoadable(ctx context.Context, mustExist bool) (*directory.Backup, error) {
	saved := mustExist || hasFoundBackup(n.cluster.Directory())
	stored, err := n.cfg.FindBackup(ctx, BackupQuery{Fingerprint: n.ClusterFingerprint(), Saved: saved})
	if err != nil || stored == nil {
		return nil, err
	}
	a, err := readStored(stored, backup.Skim)
	if err != nil {
		return nil, err
	}
	view := n.cluster.Directory()
	if err := n.checkHistory(a, view); err != nil {
		return nil, err
	}
	if err := n.checkNoneIsNewer(a, view); err != nil {
		return nil, err
	}
	found := new(describeBackup(a))
	if n.isOfPresentHistory(a, view) {
		found.Indexes = append([]uint64{a.Index}, shardIndexes(a)...)
	}
	return found, n.checkFits(a)
}

// checkCanTakeOver returns nil if this node could replace the loader: its own folder has a backup that it can load. That may
// be older than the loader's, because two jobs save at different times.
func (n *Node) checkCanTakeOver(ctx context.Context) error {
	if n.Stage() != Ready {
		return errors.New("it is not ready")
	}
	stored, err := n.cfg.FindBackup(ctx, BackupQuery{Fingerprint: n.ClusterFingerprint()})
	if err != nil {
		return err
	}
	if stored == nil {
		return fmt.Errorf("%s has no backup yet", n.cfg.BackupFolder)
	}
	a, err := readStored(stored, backup.Skim)
	if err != nil {
		return err
	}
	if err := n.checkHistory(a, n.cluster.Directory()); err != nil {
		return err
	}
	return n.checkFits(a)
}

// checkFits returns an error unless this node has the memory for all people in a.
func (n *Node) checkFits(a *backup.Archive) error {
	if _, limit := n.memory.Arena().Free(); a.PeopleBytes() > limit {
		return fmt.Errorf("%s has more people than fit into the memory of %s, which must load all shards: raise its memory.limit", a.Name, n.cfg.Name)
	}
	return nil
}

// shardIndexes returns, by shard, the log index up to which a has every entry.
func shardIndexes(a *backup.Archive) (indexes []uint64) {
	for _, position := range a.Positions() {
		indexes = append(indexes, position[1])
	}
	return indexes
}

func describeBackup(a *backup.Archive) directory.Backup {
	return directory.Backup{At: a.Created, Began: a.Began, Hash: a.Hash, KeyringVersion: a.KeyringVersion, Epoch: a.Highest}
}

// isOfPresentHistory reports whether the log indexes in a can be compared with those of the shards.
func (n *Node) isOfPresentHistory(a *backup.Archive, view *directory.View) bool {
	if l := n.loader.loaded.Load(); l != nil && l.archive.Hash == a.Hash {
		return true
	}
	if n.restoring != nil && n.restoring.People.Hash == a.Hash {
		return true
	}
	return a.Lineage == view.Lineage.ID && a.Restarts == view.Restarts()
}

// reportBackups records this node as the loader. If found is nil, the directory keeps the backup that the node has last
// found. The caller holds n.loader.mu.
func (n *Node) reportBackups(ctx context.Context, found *directory.Backup, failure error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	report := n.loaderRecord()
	if found != nil {
		report.Backup = found
	}
	report.Failure = ""
	if failure != nil {
		text := failure.Error()
		report.Failure = strings.ToValidUTF8(text[:min(len(text), directory.MaxFailureBytes)], "")
	}
	if report.Failure != "" && report.Failure != n.loader.failure {
		n.cfg.Logger.Error("this node cannot load the people from its backups", "error", failure)
	}
	n.loader.failure = report.Failure
	return n.setLoader(ctx, report)
}

// loaderRecord returns this node's record in the directory, or a new one that keeps the last loader's backup.
func (n *Node) loaderRecord() directory.Loader {
	record := directory.Loader{Node: n.cfg.Name}
	switch view := n.cluster.Directory(); {
	case view.IsLoader(n.cfg.Name):
		record = *view.Loader
	case view.Loader != nil:
		record.Backup = view.Loader.Backup
	}
	record.Folder = n.cfg.BackupFolder
	return record
}

func (n *Node) setLoader(ctx context.Context, record directory.Loader) error {
	if reflect.DeepEqual(n.cluster.Directory().Loader, &record) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	return n.cluster.Order(ctx, &directory.Command{SetLoader: &directory.SetLoader{Loader: record, Incarnation: n.cluster.Incarnation()}})
}

// resignAsLoader removes this node's record, if it has one. Lost shards then restart empty.
func (n *Node) resignAsLoader(ctx context.Context, view *directory.View) error {
	if !view.IsLoader(n.cfg.Name) {
		return nil
	}
	if view.KeepsShardsInMemory() {
		n.cfg.Logger.Warn("this node no longer loads backups, so lost shards restart empty", "folder", view.Loader.Folder)
	}
	return n.setLoader(ctx, directory.Loader{Node: n.cfg.Name})
}

// registerAsLoader makes lost shards wait for this node, and takes back its note of a complete backup. It comes before the
// node's first write, so a start that ends earlier loses nothing.
func (n *Node) registerAsLoader(ctx context.Context) error {
	if !n.isLoader(n.cluster.Directory()) {
		return nil
	}
	n.loader.mu.Lock()
	defer n.loader.mu.Unlock()
	record := n.loaderRecord()
	hadNote := record.Complete != directory.Digest{}
	record.Complete = directory.Digest{}
	if err := n.setLoader(context.WithoutCancel(ctx), record); err != nil && hadNote { // otherwise watchBackups tries again
		return fmt.Errorf("record the start: %w", err)
	}
	return nil
}

package node

import (
	"context"
	"errors"

	"cloakroom/cluster"
	"cloakroom/internal/backup"
)

// reviveStranded restarts the shards that have lost most of their replicas, each from the newer of its best copy and
// the backup.
func (n *Node) reviveStranded(ctx context.Context) error {
	saved, failure := n.newestSaved(ctx)
	needsBackup, err := n.cluster.ContinueFromCopies(ctx, saved)
	if err != nil {
		return errors.Join(err, failure)
	}
	if needsBackup {
		return n.reloadAndReport(ctx) // which also reports the failure
	}
	n.cluster.AnnounceUndo(ctx) // the job then saves the new history
	return nil
}

// newestSaved describes the backup that this node would load now. It reads only the backup's beginning and end.
func (n *Node) newestSaved(ctx context.Context) (*cluster.Saved, error) {
	view := n.cluster.Directory()
	stored, err := n.cfg.FindBackup(ctx, BackupQuery{Fingerprint: n.ClusterFingerprint(), Saved: hasFoundBackup(view)})
	if err != nil {
		return nil, err
	}
	if stored == nil {
		return &cluster.Saved{}, nil
	}
	a, err := readStored(stored, backup.Skim)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(n.checkHistory(a, view), n.checkNoneIsNewer(a, view)); err != nil {
		return nil, err
	}
	return &cluster.Saved{Began: a.Created, Shards: a.Origins()}, nil
}

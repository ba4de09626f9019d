package node

import (
	"context"
	"time"

	"cloakroom/internal/wait"
)

// jobPollInterval is how often a stopping node looks whether the backup job has finished.
const jobPollInterval = 250 * time.Millisecond

// AwaitBackupJob lets a job that calls this node save a last backup, if none can be taken after this stop. It then closes
// the API, and waits until the job has finished or has gone, or ctx ends. A cluster that loads its shards from backups is
// left to [Node.AwaitBackup].
//
// Call it after [Node.Leave].
func (n *Node) AwaitBackupJob(ctx context.Context) {
	if !n.needsLastBackup(ctx) {
		return
	}
	if err := n.Shut(); err != nil {
		n.cfg.Logger.Warn("the last backup may lack the latest writes", "error", err)
	}
	if last := n.cluster.Directory().Backup; last != nil && !n.cluster.ChangedSince(last.Indexes) {
		return
	}
	requested, err := n.cluster.RequestBackup(ctx)
	if err != nil {
		n.cfg.Logger.Warn("the node cannot ask for a last backup", "error", err)
		return
	}
	n.cfg.Logger.Info("the node waits for a last backup before it stops; a second signal ends it immediately")
	for wait.For(ctx, jobPollInterval) == nil {
		if runs, began := n.unsealed.Load().backups.Job(); !runs || began >= requested {
			break
		}
	}
	if last := n.cluster.Directory().Backup; last == nil || last.Began < requested {
		n.cfg.Logger.Warn("the backup job has saved no last backup")
	}
}

// needsLastBackup reports whether a job can take a backup at this node now, but nobody can after its stop.
func (n *Node) needsLastBackup(ctx context.Context) bool {
	if n.Stage() != Ready {
		return false
	}
	if view := n.cluster.Directory(); n.isLoader(view) || view.LoadsBackups() {
		return false
	}
	if runs, _ := n.unsealed.Load().backups.Job(); !runs {
		return false
	}
	effect := n.cluster.StopEffect(ctx, nil)
	return effect.CanBackUp && effect.TakesMajority
}

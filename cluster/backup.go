package cluster

import (
	"context"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/config"
	"cloakroom/cluster/internal/transfers"
)

type (
	// Snapshot reads the encrypted snapshot of a group from its leader.
	Snapshot = transfers.Snapshot
	// BackupPart is the decrypted snapshot of a group in a backup file.
	BackupPart = config.BackupPart
	// Restore names the backup files from which a node makes a cluster.
	Restore = config.Restore
)

// OpenSnapshot takes a snapshot of a group with every write that was acknowledged before. When it returns,
// this node's view is at least as new as the snapshot. The caller must close it. It needs cluster level 2.
func (c *Cluster) OpenSnapshot(ctx context.Context, g directory.GroupID) (*Snapshot, error) {
	return c.transfers.Open(ctx, g)
}

package cluster

import (
	"context"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/replicas"
)

type (
	// Snapshot reads the encrypted snapshot of a group from its leader.
	Snapshot = replicas.Snapshot
	// BackupPart is the decrypted snapshot of a group in a backup file.
	BackupPart = local.BackupPart
	// Restore names the backup files from which a node makes a cluster.
	Restore = local.Restore
)

// OpenSnapshot takes a snapshot of a group with every write that was acknowledged before. When it returns,
// this node's view is at least as new as the snapshot. The caller must close it. It needs cluster level 2.
func (c *Cluster) OpenSnapshot(ctx context.Context, g directory.GroupID) (*Snapshot, error) {
	return c.replicas.Transfers.Open(ctx, g)
}

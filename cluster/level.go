package cluster

import (
	"context"

	"cloakroom/cluster/internal/dirclient"
	"cloakroom/cluster/internal/local"
)

type (
	// LevelError names the members that keep the cluster from rising to a level.
	LevelError = dirclient.LevelError
	// OldMember is a member whose program lacks a level.
	OldMember = dirclient.OldMember
	// UpgradeState says why a node holds the cluster's level.
	UpgradeState = local.UpgradeState
)

// RaiseLevel raises the cluster level. Every active node must answer and know that level.
// RaiseLevel asks all nodes first, and only if all agree does it prepare their folders, which
// older programs then refuse. It does nothing if the cluster is at that level or above.
func (c *Cluster) RaiseLevel(ctx context.Context, level uint32) error {
	return c.dirClient.RaiseLevel(ctx, level)
}

// CheckLevel returns a [LevelError] unless every active node answers and knows level. It changes nothing.
func (c *Cluster) CheckLevel(ctx context.Context, level uint32) error {
	return c.dirClient.CheckLevel(ctx, level)
}

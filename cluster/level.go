package cluster

import (
	"context"

	"cloakroom/cluster/internal/dirclient"
	"cloakroom/cluster/internal/local"
)

type (
	// Lagging names the members that keep the cluster from rising to a level.
	Lagging = dirclient.Lagging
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

// LaggingMembers asks the other active nodes whether they know level. It changes nothing.
func (c *Cluster) LaggingMembers(ctx context.Context, level uint32) Lagging {
	return c.dirClient.LaggingMembers(ctx, level)
}

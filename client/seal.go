package client

import (
	"context"

	"cloakroom/internal/sysapi"
)

// Seal describes an order to seal the cluster, and its progress.
type Seal = sysapi.Seal

// SealedNode says whether one node has obeyed an order to seal.
type SealedNode = sysapi.SealedNode

// NotReached is the Reason of a [SealedNode] whose state is unknown.
const NotReached = sysapi.NotReached

// SealCluster wipes the keys on every node that the called node reaches. Check each node in the result.
// A cluster with recovery.mode none refuses unless destroyData is set.
func (c *Client) SealCluster(ctx context.Context, destroyData bool) (Seal, error) {
	return invoke(ctx, c, sysapi.ClusterSeal, sysapi.OrderSeal{DestroyData: destroyData})
}

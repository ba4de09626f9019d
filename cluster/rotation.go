package cluster

import (
	"context"

	"cloakroom/cluster/internal/replicas"
	"cloakroom/cluster/wire"
)

// Epochs finds and removes what this node's replicas hold under old key epochs.
type Epochs = replicas.Epochs

// Epochs returns this node's part in a rotation of the data key. Use it only after [Cluster.Start].
func (c *Cluster) Epochs() *Epochs { return c.replicas.Epochs }

// AskRotation asks a member for its progress in a key rotation. The member's [PeerHooks] answers.
func (c *Cluster) AskRotation(ctx context.Context, node string) ([]byte, error) {
	return c.net.Ask(ctx, node, wire.Rotation, nil)
}

package node

import (
	"context"
	"errors"
	"fmt"
	"io"

	"cloakroom/securemem/keyring"
)

// generateKeys generates the id and the keys of a new cluster that keeps nothing on disk.
func (n *Node) generateKeys(context.Context) error {
	if _, err := io.ReadFull(n.cfg.Random, n.local.ClusterID[:]); err != nil {
		return fmt.Errorf("draw cluster id: %w", err)
	}
	ring, err := keyring.New(n.keys.Config())
	if err != nil {
		return err
	}
	return n.installKeys(ring, false)
}

// copyKeys copies the keys from the first node in Config.Beside that still has them.
func (n *Node) copyKeys(ctx context.Context) error {
	n.local.ClusterID = n.cfg.Beside[0].local.ClusterID
	var faults []error
	for _, other := range n.cfg.Beside {
		ring, err := other.keys.Copy(ctx, n.keys.Config())
		if err == nil {
			return n.installKeys(ring, false)
		}
		faults = append(faults, err)
	}
	return fmt.Errorf("take over the keys: %w", errors.Join(faults...))
}

// awaitKeys waits for the keys of a node that joins or restarts.
func (n *Node) awaitKeys(ctx context.Context) error {
	ring, byCustodians, err := n.taker.AwaitKeys(ctx)
	if err != nil {
		return err
	}
	return n.installKeys(ring, byCustodians)
}

// installKeys gives ring to the key manager, which then owns it. byCustodians says that ring came from an unseal.
func (n *Node) installKeys(ring *keyring.Keyring, byCustodians bool) error {
	n.unsealer.WipeShares()
	n.membership.List.Verify(ring)
	return n.keys.Install(ring, byCustodians)
}

// NeedsUnseal reports whether this node was down for too long, and the nodes that have the keys are too few to admit
// it.
func (n *Node) NeedsUnseal() bool { return n.taker.NeedsUnseal() }

package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"cloakroom"
	"cloakroom/internal/wait"
	"cloakroom/securemem/keyring"
)

// openKeys gets the keys of a node without a folder. It copies them from the first node in Config.Beside that
// still has them. Without such nodes it generates the keys of a new cluster.
func (n *Node) openKeys(ctx context.Context) error {
	if len(n.cfg.Beside) == 0 {
		if _, err := io.ReadFull(n.cfg.Random, n.local.ClusterID[:]); err != nil {
			return fmt.Errorf("draw cluster id: %w", err)
		}
		ring, err := keyring.New(n.keys.Config())
		if err != nil {
			return err
		}
		return n.installKeys(ring, false)
	}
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

// installKeys passes ring to its owner. byCustodians says that ring came from an unseal.
func (n *Node) installKeys(ring *keyring.Keyring, byCustodians bool) error {
	n.unsealer.DropShares()
	n.members.Verify(ring)
	return n.keys.Install(ring, byCustodians)
}

// acquireSealingKey gets the key under which this node encrypts records. Otherwise the first write
// would wait for the directory, and block all other writes meanwhile.
func (n *Node) acquireSealingKey(ctx context.Context) error {
	const warnEvery = 5 // tries; an election costs one or two
	for try := 1; ; try++ {
		_, _, _, err := n.keys.Keyring().Sealing(1)
		transient := errors.Is(err, cloakroom.ErrUnavailable) || errors.Is(err, cloakroom.ErrOverloaded) || errors.Is(err, cloakroom.ErrOutcomeUnknown)
		if !transient {
			return err
		}
		if try%warnEvery == 0 {
			n.cfg.Logger.Warn("the cluster has not yet given this node the number that it needs to encrypt records; trying again", "error", err)
		}
		if wait.For(ctx, time.Second) != nil {
			return err
		}
	}
}

package node

import (
	"context"
	"errors"
	"time"

	"cloakroom"
	"cloakroom/internal/wait"
	"cloakroom/node/entry"
	"cloakroom/node/record"
	"cloakroom/securemem/keyring"
)

// openKeys generates or copies the keys of a node without a folder.
func (n *Node) openKeys(ctx context.Context) error {
	var beside []*entry.Door
	for _, other := range n.cfg.Beside {
		beside = append(beside, other.entry)
	}
	keys, err := n.entry.KeysBeside(ctx, beside)
	if err != nil {
		return err
	}
	return n.useKeys(keys, false)
}

// awaitKeys waits for the keys of a node that joins or restarts.
func (n *Node) awaitKeys(ctx context.Context) error {
	keys, byCustodians, err := n.entry.AwaitKeys(ctx)
	if err != nil {
		return err
	}
	return n.useKeys(keys, byCustodians)
}

// useKeys makes the node the owner of keys. byCustodians says that they came from an unseal.
func (n *Node) useKeys(keys *keyring.Keyring, byCustodians bool) (err error) {
	n.keys = keys
	if n.records, err = record.New(record.Config{Keyring: keys, Memory: n.memory, Cluster: n.entry.ClusterID()}); err != nil {
		return err
	}
	return n.entry.UseKeys(keys, byCustodians)
}

// acquireSealingKey gets the key under which this node encrypts records. Otherwise the first write
// would wait for the directory, and block all other writes meanwhile.
func (n *Node) acquireSealingKey(ctx context.Context) error {
	const warnEvery = 5 // tries; an election costs one or two
	for try := 1; ; try++ {
		_, _, _, err := n.keys.Sealing(1)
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

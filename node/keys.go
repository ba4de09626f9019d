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
		beside = append(beside, other.door)
	}
	keys, err := n.door.KeysBeside(ctx, beside)
	if err != nil {
		return err
	}
	return n.useKeys(keys, false)
}

// awaitKeys waits for the keys of a node that joins or restarts.
func (n *Node) awaitKeys(ctx context.Context) error {
	keys, byPeople, err := n.door.AwaitKeys(ctx)
	if err != nil {
		return err
	}
	return n.useKeys(keys, byPeople)
}

// useKeys makes the node the owner of keys. byCustodians says that they came from an unseal.
func (n *Node) useKeys(keys *keyring.Keyring, byPeople bool) (err error) {
	n.keys = keys
	if n.records, err = record.New(record.Config{Keyring: keys, Memory: n.memory, Cluster: n.door.ClusterID()}); err != nil {
		return err
	}
	return n.door.UseKeys(keys, byPeople)
}

// acquireSealingKey gets the key under which this node encrypts records. Otherwise the first write
// would wait for the directory, and block all other writes meanwhile.
func (n *Node) takeSealing(ctx context.Context) error {
	const patience = 5 // tries; an election costs one or two
	for try := 1; ; try++ {
		_, _, _, err := n.keys.Sealing(1)
		passes := errors.Is(err, cloakroom.ErrUnavailable) || errors.Is(err, cloakroom.ErrOverloaded) || errors.Is(err, cloakroom.ErrOutcomeUnknown)
		if !passes {
			return err
		}
		if try%patience == 0 {
			n.cfg.Logger.Warn("the cluster has not yet given this node the number that it needs to encrypt records; trying again", "error", err)
		}
		if wait.For(ctx, time.Second) != nil {
			return err
		}
	}
}

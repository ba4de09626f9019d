package node

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/wal"
	"cloakroom/securemem/keyring"
)

// foundKeys generates the keys of the cluster that this node founds and writes the keyring file, from
// which custodians can restore them.
//
// founding.json is removed only when founding is complete, and the node acknowledges nothing before that.
// So a start that finds the file begins again with new keys. It sets the files of the earlier attempt aside
// instead of deleting them: if somebody has restored an old founding.json, they are a cluster's only data.
func (n *Node) foundKeys(context.Context) error {
	data, err := n.folder.Founding()
	if err != nil {
		return err
	}
	if n.founding, err = decodeFounding(data); err != nil {
		return err
	}
	if n.founding.Cluster != n.local.ClusterID {
		return errors.New("founding.json is of another cluster than node.json: remove the folder and run 'cloakroom node init' again")
	}
	if err := n.cfg.settings().Against(n.founding.Shards, &n.founding.Settings); err != nil {
		return err
	}
	for _, path := range []string{n.folder.DirectoryDir(), n.folder.ShardsDir(), n.folder.KeyringFile()} {
		if err := wal.SetAside(n.folder.FS(), path, n.folder.Node().Boot); err != nil {
			return fmt.Errorf("begin anew: %w", err)
		}
	}
	ring, err := keyring.New(n.keys.Config())
	if err != nil {
		return err
	}
	if err := n.unsealer.SaveKeyring(ring, n.founding.Recovery); err != nil {
		ring.Close()
		return err
	}
	n.cfg.Logger.Info("keys of a new cluster made", "version", ring.Version(), "recovery", n.founding.Recovery.Fingerprint())
	return n.installKeys(ring, false)
}

// found writes the contents of founding.json into the directory of the new cluster.
func (n *Node) found(ctx context.Context) error {
	service := n.unsealed.Load().subjects
	for _, cmd := range n.founding.commands(n.keys.Keyring().Hash(), service.CredentialOf) {
		if err := n.cluster.Order(ctx, &cmd); err != nil {
			return fmt.Errorf("found directory: %w", err)
		}
	}
	return service.Warm()
}

// endFounding removes founding.json. It must run after every shard has created its log, because a
// later start treats a shard without a log as lost.
func (n *Node) endFounding(context.Context) error {
	if n.founding == nil {
		return nil
	}
	return n.folder.DropFounding()
}

// fillDirectory writes the configured schema and principals into the directory of a new cluster.
// A node that joins a cluster only checks its keys against the directory.
func (n *Node) fillDirectory(ctx context.Context) error {
	if len(n.cfg.Beside) > 0 {
		if err := n.keys.Check(n.cluster.Directory()); err != nil {
			return err
		}
		return n.unsealed.Load().subjects.Warm()
	}
	ring := n.keys.Keyring()
	return n.declare(ctx, n.cfg.Domains, n.cfg.Principals,
		directory.Command{SetKeyring: &directory.SetKeyring{Version: ring.Version(), Hash: ring.Hash()}},
		directory.Command{SetSchema: &directory.SetSchema{Fields: n.cfg.Schema}})
}

// declare commits the commands to the directory, followed by the domains and principals.
func (n *Node) declare(ctx context.Context, domains []string, principals []Principal, commands ...directory.Command) error {
	service := n.unsealed.Load().subjects
	for _, name := range domains {
		commands = append(commands, directory.Command{PutDomain: &directory.PutDomain{Name: name}})
	}
	for _, p := range principals {
		put := &directory.Principal{Name: p.Name, Grant: p.Grant}
		put.Credential = service.CredentialOf(sha256.Sum256(p.Token))
		commands = append(commands, directory.Command{PutPrincipal: put})
	}
	for i := range commands {
		if err := n.cluster.Order(ctx, &commands[i]); err != nil {
			return fmt.Errorf("fill directory: %w", err)
		}
	}
	return service.Warm()
}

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

// foundKeys makes the keys of the cluster that this node founds, and writes its
// keyring file: from then on custodians can bring them back.
//
// founding.json is removed when all is founded, and nothing is acknowledged to
// anybody before that. So a start that finds one begins anew, with other keys.
// What a start before it began is set aside and not removed: should somebody
// have put an old founding.json back, it is all there is of a cluster.
func (n *Node) foundKeys(context.Context) error {
	data, err := n.folder.Founding()
	if err != nil {
		return err
	}
	if n.founds, err = decodeFoundation(data); err != nil {
		return err
	}
	if n.founds.Cluster != n.door.ClusterID() {
		return errors.New("founding.json is of another cluster than node.json: remove the folder and run 'cloakroom node init' again")
	}
	if err := n.cfg.settings().Against(n.founds.Shards, &n.founds.Settings); err != nil {
		return err
	}
	for _, path := range []string{n.folder.DirectoryDir(), n.folder.ShardsDir(), n.folder.KeyringFile()} {
		if err := wal.SetAside(n.folder.FS(), path, n.folder.Node().Boot); err != nil {
			return fmt.Errorf("begin anew: %w", err)
		}
	}
	keys, err := keyring.New(n.door.KeyringConfig())
	if err != nil {
		return err
	}
	if err := n.door.SaveKeyring(keys, n.founds.Recovery); err != nil {
		keys.Close()
		return err
	}
	n.cfg.Logger.Info("keys of a new cluster made", "version", keys.Version(), "recovery", n.founds.Recovery.Fingerprint())
	return n.useKeys(keys, false)
}

// found writes what node init decided into the directory of the new cluster.
func (n *Node) found(ctx context.Context) error {
	for _, cmd := range n.founds.commands(n.keys.Hash(), n.subjects.CredentialOf) {
		if err := n.cluster.Order(ctx, &cmd); err != nil {
			return fmt.Errorf("found directory: %w", err)
		}
	}
	return n.subjects.Warm()
}

// endFounding removes founding.json. It runs when every shard has its log: a later
// start would take a shard without one for lost.
func (n *Node) endFounding(context.Context) error {
	if n.founds == nil {
		return nil
	}
	return n.folder.DropFounding()
}

// fillDirectory declares the schema and the principals of the configuration in
// a new cluster; one that is joined has its own.
func (n *Node) fillDirectory(ctx context.Context) error {
	if len(n.cfg.Beside) > 0 {
		if err := n.door.CheckKeys(n.cluster.Directory()); err != nil {
			return err
		}
		return n.subjects.Warm()
	}
	return n.declare(ctx, n.cfg.Domains, n.cfg.Principals,
		directory.Command{SetKeyring: &directory.SetKeyring{Version: n.keys.Version(), Hash: n.keys.Hash()}},
		directory.Command{SetSchema: &directory.SetSchema{Fields: n.cfg.Schema}})
}

// declare gives the directory those commands, and then domains and principals.
func (n *Node) declare(ctx context.Context, domains []string, principals []Principal, commands ...directory.Command) error {
	for _, name := range domains {
		commands = append(commands, directory.Command{PutDomain: &directory.PutDomain{Name: name}})
	}
	for _, p := range principals {
		put := &directory.Principal{Name: p.Name, Grant: p.Grant}
		put.Credential = n.subjects.CredentialOf(sha256.Sum256(p.Token))
		commands = append(commands, directory.Command{PutPrincipal: put})
	}
	for i := range commands {
		if err := n.cluster.Order(ctx, &commands[i]); err != nil {
			return fmt.Errorf("fill directory: %w", err)
		}
	}
	return n.subjects.Warm()
}

package entry

import (
	"context"
	"errors"
	"fmt"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/securemem/keyring"
	"cloakroom/securemem/recovery"
)

// UseKeys gives the Door the node's keys. byCustodians says that they came from an unseal.
func (d *Door) UseKeys(keys *keyring.Keyring, byCustodians bool) error {
	d.keys = keys
	d.dropShares()
	if err := d.verifyMembers(); err != nil {
		return err
	}
	d.keyState.Store(&keyState{at: d.cfg.Uptime(), byCustodians: byCustodians})
	return nil
}

// Confirm allows the Door to hand the keys to other nodes. Call it once they match the directory.
func (d *Door) Confirm() { d.confirmed.Store(true) }

// CheckKeys returns an error unless the keys have the version and hash that the directory has committed.
// Other nodes could not decrypt records that were encrypted with different keys.
func (d *Door) CheckKeys(view *directory.View) error {
	if view.KeyringVersion != d.keys.Version() || view.KeyringHash != directory.Digest(d.keys.Hash()) {
		return fmt.Errorf("the keys taken over are version %d, and not what the directory has committed as version %d",
			d.keys.Version(), view.KeyringVersion)
	}
	return nil
}

// matchesCA reports whether keys contain the CA key that this node already trusts, which shows that they
// belong to its cluster. It returns true if the node has no root yet.
func (d *Door) matchesCA(keys *keyring.Keyring) bool {
	d.creds.mu.Lock()
	defer d.creds.mu.Unlock()
	return d.creds.root == nil || keys.CAPublicKey().Equal(d.creds.root.PublicKey)
}

// sealEpoch returns the highest seal epoch of the cluster that this node knows.
func (d *Door) sealEpoch() uint64 {
	if d.cfg.Folder == nil {
		return 0
	}
	return d.cfg.Folder.Node().SealEpoch
}

// mayGive reports whether this node may hand its keys to another. Keys that came from another node
// are not trusted until the directory has confirmed them.
func (d *Door) mayGive() bool {
	had := d.keyState.Load()
	return had != nil && (had.byCustodians || d.confirmed.Load())
}

// proveKeys returns the MAC of statement, which proves that this node has the cluster's keys.
// ok is false if it has none.
func (d *Door) proveKeys(statement []byte) (proof [32]byte, ok bool) {
	d.keysMu.RLock()
	defer d.keysMu.RUnlock()
	if d.keyState.Load() == nil {
		return proof, false
	}
	d.keys.MemberMAC(&proof, statement)
	return proof, true
}

var errNoKeys = errors.New("this node has no keys")

// KeyringConfig returns the configuration for every keyring of this node.
func (d *Door) KeyringConfig() keyring.Config {
	return keyring.Config{Memory: d.cfg.Memory, Cluster: d.id, Rand: d.cfg.Random, Now: d.cfg.Now, NextSealingNumber: d.nextSealing}
}

// nextSealing takes a sealing number from the directory.
func (d *Door) nextSealing() (cloakroom.SealingNumber, error) {
	ctx, cancel := context.WithTimeout(context.Background(), sealingTimeout)
	defer cancel()
	return d.cluster.NextSealingNumber(ctx)
}

// sealingTimeout is how long an encryption may wait for a sealing number from the directory.
const sealingTimeout = 5 * time.Second

// SaveKeyring writes the keyring file, encrypted to the cluster's recovery recipient. The file is on disk
// when SaveKeyring returns. It also checks the share files of a new node.
func (d *Door) SaveKeyring(keys *keyring.Keyring, public recovery.Public) error {
	file, err := keys.SealFile(public)
	if err != nil {
		return err
	}
	defer d.dropShares()
	return errors.Join(d.cfg.Folder.SaveKeyring(file), d.checkOwnShares(&public))
}

// KeepKeyring rewrites the keyring file, encrypted to the recipient that the directory names. This is how
// keys from a hand-over reach the disk. It runs at every start, because only the custodians can check that
// the existing file still decrypts: corruption would otherwise show only when all nodes need an unseal.
func (d *Door) KeepKeyring(view *directory.View) error {
	public := publicRecovery(view.Recovery)
	if d.cfg.Folder == nil || public == nil {
		return nil
	}
	return d.SaveKeyring(d.keys, *public)
}

// publicRecovery returns the recipient and the hashes of the shares; nil if the directory has none.
func publicRecovery(r *directory.Recovery) *recovery.Public {
	if r == nil {
		return nil
	}
	p := &recovery.Public{Recipient: r.Recipient, Threshold: r.Threshold}
	for _, hash := range r.Shares {
		p.Shares = append(p.Shares, recovery.Hash(hash))
	}
	return p
}

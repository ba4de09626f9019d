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

// UseKeys tells the door that the node has its keys. byPeople: custodians brought them.
func (d *Door) UseKeys(keys *keyring.Keyring, byPeople bool) error {
	d.keys = keys
	d.dropShares()
	if err := d.prove(); err != nil {
		return err
	}
	d.keyed.Store(&keyed{at: d.cfg.Uptime(), byPeople: byPeople})
	return nil
}

// Confirm lets the door hand the keys on. Call it once they match the directory.
func (d *Door) Confirm() { d.confirmed.Store(true) }

// CheckKeys holds the keys that were taken over to what the directory has
// committed: keys of another version would seal what nobody else can open.
func (d *Door) CheckKeys(view *directory.View) error {
	if view.KeyringVersion != d.keys.Version() || view.KeyringHash != directory.Digest(d.keys.Hash()) {
		return fmt.Errorf("the keys taken over are version %d, and not what the directory has committed as version %d",
			d.keys.Version(), view.KeyringVersion)
	}
	return nil
}

// outlives reports whether keys have the CA key that this node trusts already:
// then at least they are of its cluster.
func (d *Door) outlives(keys *keyring.Keyring) bool {
	d.papers.mu.Lock()
	defer d.papers.mu.Unlock()
	return d.papers.root == nil || keys.CAPublicKey().Equal(d.papers.root.PublicKey)
}

// sealEpoch is the highest seal of the cluster that this node heard of.
func (d *Door) sealEpoch() uint64 {
	if d.cfg.Folder == nil {
		return 0
	}
	return d.cfg.Folder.Node().SealEpoch
}

// mayGive reports whether this node's keys can be handed on. What another node
// gave it could be anything until the directory has confirmed it.
func (d *Door) mayGive() bool {
	had := d.keyed.Load()
	return had != nil && (had.byPeople || d.confirmed.Load())
}

// proveKeys returns what only a node with the keys can make of a statement.
// false: this one has none now.
func (d *Door) proveKeys(statement []byte) (proof [32]byte, ok bool) {
	d.giving.RLock()
	defer d.giving.RUnlock()
	if d.keyed.Load() == nil {
		return proof, false
	}
	d.keys.MemberMAC(&proof, statement)
	return proof, true
}

var errNoKeys = errors.New("this node has no keys")

// KeyringConfig is what every keyring of this node is made with.
func (d *Door) KeyringConfig() keyring.Config {
	return keyring.Config{Memory: d.cfg.Memory, Cluster: d.id, Rand: d.cfg.Random, Now: d.cfg.Now, NextSealingNumber: d.nextSealing}
}

// nextSealing takes a sealing number from the directory.
func (d *Door) nextSealing() (cloakroom.SealingNumber, error) {
	ctx, cancel := context.WithTimeout(context.Background(), sealingWait)
	defer cancel()
	return d.cluster.NextSealingNumber(ctx)
}

// sealingWait is how long a seal may wait for the directory.
const sealingWait = 5 * time.Second

// SaveKeyring writes the keyring file of keys, sealed to the cluster's recovery
// recipient. It is on disk when SaveKeyring returns. A new node checks its share files here.
func (d *Door) SaveKeyring(keys *keyring.Keyring, public recovery.Public) error {
	file, err := keys.SealFile(public)
	if err != nil {
		return err
	}
	defer d.dropShares()
	return errors.Join(d.cfg.Folder.SaveKeyring(file), d.checkOwnShares(&public))
}

// KeepKeyring writes the keyring file anew, of the version and to the recipient that
// the directory names. Keys that were handed over reach the disk in this way. It is
// written at each start, because nobody but the custodians can tell whether the one
// that is there still opens: a byte that rotted would show when all nodes have
// stopped, and they have come.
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

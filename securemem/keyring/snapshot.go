package keyring

import (
	"fmt"

	"filippo.io/age"

	"cloakroom"
	"cloakroom/internal/collector"
	"cloakroom/securemem/hybrid"
)

// SnapshotRecipient returns the active epoch and the post-quantum age recipient to which
// snapshots of that epoch are encrypted.
func (k *Keyring) SnapshotRecipient() (cloakroom.Epoch, age.Recipient) {
	e := k.ring.Load().active(snapshotKey)
	return cloakroom.Epoch(e.number), e.recipient
}

// SnapshotIdentity returns the age identity that decrypts the snapshots of an epoch, or [ErrUnknownKey].
// The identity holds no expanded key: each Unwrap expands the seed inside securemem.Do and then
// schedules a garbage collection. After Close, Unwrap returns [ErrClosed].
func (k *Keyring) SnapshotIdentity(epoch cloakroom.Epoch) (age.Identity, error) {
	e := k.ring.Load().find(snapshotKey, uint32(epoch))
	if e == nil {
		return nil, fmt.Errorf("snapshot identity of epoch %d: %w", epoch, k.ring.Load().missing(epoch))
	}
	return &snapshotIdentity{keyring: k, entry: e}, nil
}

// Epochs returns the lowest and the highest epoch of this keyring. It cannot decrypt records of an
// epoch outside that range.
func (k *Keyring) Epochs() (lowest, highest cloakroom.Epoch) {
	r := k.ring.Load()
	for _, e := range r.entries {
		if e.purpose == dataKey {
			return cloakroom.Epoch(e.number), cloakroom.Epoch(r.newest(dataKey).number)
		}
	}
	panic("keyring: a version lacks a key")
}

type snapshotIdentity struct {
	keyring *Keyring
	entry   *entry
}

// Unwrap implements age.Identity.
func (i *snapshotIdentity) Unwrap(stanzas []*age.Stanza) ([]byte, error) {
	i.keyring.mu.Lock() // keeps Close from wiping the seed
	defer i.keyring.mu.Unlock()
	if i.keyring.closed {
		return nil, ErrClosed
	}
	if i.keyring.ring.Load().find(snapshotKey, i.entry.number) != i.entry {
		return nil, ErrRetiredKey
	}
	defer collector.Soon()
	if fileKey := hybrid.Unwrap(i.entry.secret, stanzas); fileKey != nil {
		return fileKey, nil
	}
	return nil, age.ErrIncorrectIdentity
}

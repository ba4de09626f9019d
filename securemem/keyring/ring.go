package keyring

import (
	"crypto/subtle"
	"fmt"
	"io"
	"slices"

	"cloakroom"
	"cloakroom/securemem"
	"cloakroom/securemem/hybrid"
)

// purpose says what a key of the ring is for. The numbers are stored in the blob
// and never change. 9 is reserved for slow peppers.
type purpose uint8

const (
	indexKey       purpose = 1 // parent of the token, slot and source keys, and of the pepper
	dataKey        purpose = 2 // parent of the subkeys of an epoch
	credentialKey  purpose = 3
	requestKey     purpose = 4
	signingKey     purpose = 5  // an Ed25519 seed
	compromisedKey purpose = 6  // the public half of a former signing key
	caKey          purpose = 7  // an Ed25519 seed
	clusterKey     purpose = 8  // parent of the member, log and audit keys; until there is one, the index key is
	snapshotKey    purpose = 10 // the seed of an epoch's age identity
)

// purposes returns all purposes in ascending order. A keyring has keys of each.
func purposes() []purpose {
	return []purpose{indexKey, dataKey, credentialKey, requestKey, signingKey, caKey, snapshotKey}
}

// purposesOf is like purposes for a format of the blob.
func purposesOf(format byte) []purpose {
	if format == blobReplaced {
		return slices.Sorted(slices.Values(append(purposes(), compromisedKey, clusterKey)))
	}
	return purposes()
}

// keyBytes is the length of every key of the ring.
const keyBytes = 32

// entry is one key of the ring. Entries are not changed once made, so that
// versions of a ring share them.
type entry struct {
	purpose purpose
	number  uint32 // for a data key or a snapshot identity, its epoch
	created int64  // Unix seconds
	secret  *securemem.Secret

	public    PublicKey         // set for signing keys and CA keys
	recipient *hybrid.Recipient // set for snapshot identities
}

// ring is one version of the keyring: immutable once it is in use.
type ring struct {
	version  uint64
	prevHash [32]byte // hash of the previous version; zeros in version 1
	hash     [32]byte // hash of this version
	entries  []*entry // ascending by purpose, then number
	staged   bool     // the newest epoch does not encrypt yet; this is not part of the blob
}

// addNew generates a random key and adds it to the ring.
func (r *ring) addNew(cfg Config, p purpose, number uint32) error {
	s, err := cfg.Memory.NewSecret(keyBytes)
	if err != nil {
		return err
	}
	s.Use(func(b []byte) { _, err = io.ReadFull(cfg.Rand, b) })
	if err != nil {
		s.Destroy()
		return fmt.Errorf("make key: %w", err)
	}
	r.add(&entry{purpose: p, number: number, created: cfg.Now().Unix(), secret: s})
	return nil
}

// addEpoch generates the keys of an epoch and finishes the version. On an error it destroys the new keys.
func (r *ring) addEpoch(cfg Config, epoch uint32) error {
	err := r.addNew(cfg, dataKey, epoch)
	if err == nil {
		err = r.addNew(cfg, snapshotKey, epoch)
	}
	if err == nil {
		err = r.finish(cfg)
	}
	if err != nil {
		for _, p := range []purpose{dataKey, snapshotKey} {
			if e := r.find(p, epoch); e != nil {
				e.secret.Destroy()
			}
		}
	}
	return err
}

func (r *ring) add(e *entry) {
	at, _ := slices.BinarySearchFunc(r.entries, e, compareEntries)
	r.entries = slices.Insert(r.entries, at, e)
}

func compareEntries(a, b *entry) int {
	if a.purpose != b.purpose {
		return int(a.purpose) - int(b.purpose)
	}
	return int(int64(a.number) - int64(b.number))
}

// find returns one key, or nil.
func (r *ring) find(p purpose, number uint32) *entry {
	at, ok := slices.BinarySearchFunc(r.entries, &entry{purpose: p, number: number}, compareEntries)
	if !ok {
		return nil
	}
	return r.entries[at]
}

// newest returns the key of a purpose with the highest number. Every ring has
// one of each.
func (r *ring) newest(p purpose) *entry {
	for _, e := range slices.Backward(r.entries) {
		if e.purpose == p {
			return e
		}
	}
	panic("keyring: a version lacks a key")
}

// next returns the next version of r, with the same keys and without its hash, which finish computes.
func (r *ring) next() *ring {
	return &ring{version: r.version + 1, prevHash: r.hash, entries: slices.Clone(r.entries)}
}

// finish computes the hash of the version. No key may be added afterwards.
func (r *ring) finish(cfg Config) error {
	blob, err := r.encode(cfg)
	if err != nil {
		return err
	}
	defer blob.Destroy()
	blob.Use(func(b []byte) { r.hash = securemem.SHA256(b) })
	return nil
}

// computePublicKeys computes the public keys that are missing. The caller calls collector.Soon afterwards.
func (r *ring) computePublicKeys() {
	for _, e := range r.entries {
		switch {
		case e.isEd25519() && e.public.Key == nil:
			e.public = publicKey(e)
		case e.purpose == snapshotKey && e.recipient == nil:
			e.recipient = hybrid.NewRecipient(e.secret)
		}
	}
}

func (r *ring) destroy() {
	for _, e := range r.entries {
		e.secret.Destroy()
	}
}

// destroyExcept destroys the keys that r does not share with other.
func (r *ring) destroyExcept(other *ring) {
	for _, e := range r.entries {
		if other.find(e.purpose, e.number) != e {
			e.secret.Destroy()
		}
	}
}

// active returns the data key or snapshot identity of the epoch that encrypts. That is the newest, or the one before it
// until [Keyring.Switch]. It is never an epoch from before [Keyring.Replace], whose keys were stolen.
func (r *ring) active(p purpose) *entry {
	newest := r.newest(p)
	before := r.entries[slices.Index(r.entries, newest)-1]
	if r.staged && before.purpose == p && before.number >= r.parent().number {
		return before
	}
	return newest
}

// missing returns the error for an epoch that r lacks.
func (r *ring) missing(epoch cloakroom.Epoch) error {
	oldest := r.entries[slices.IndexFunc(r.entries, (*entry).ofEpoch)]
	if epoch > 0 && uint32(epoch) < oldest.number {
		return ErrRetiredKey
	}
	return ErrUnknownKey
}

// isEd25519 reports whether e is the seed of an Ed25519 key.
func (e *entry) isEd25519() bool { return e.purpose == signingKey || e.purpose == caKey }

// ofEpoch reports whether e is one of the two keys of an epoch.
func (e *entry) ofEpoch() bool { return e.purpose == dataKey || e.purpose == snapshotKey }

// equal reports whether both entries encode to the same bytes. other may be nil.
func (e *entry) equal(other *entry) (same bool) {
	if other != nil && e.created == other.created {
		e.secret.Use(func(a []byte) {
			other.secret.Use(func(b []byte) { same = subtle.ConstantTimeCompare(a, b) == 1 })
		})
	}
	return same
}

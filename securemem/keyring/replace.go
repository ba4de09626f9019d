package keyring

import (
	"errors"
	"fmt"
	"slices"
)

// Replace returns the next version as a keyring of its own, for a cluster whose keys were stolen. It keeps the index
// key, which cannot change, and the keys that open old records and audit logs. Every other key is new. The result
// never encrypts under an old epoch, and accepts no signature or MAC of k.
func (k *Keyring) Replace() (*Keyring, error) {
	blob, err := k.Encode()
	if err != nil {
		return nil, err
	}
	defer blob.Destroy()
	var r *ring
	blob.Use(func(b []byte) { r, err = decodeRing(k.cfg, b) })
	if err != nil {
		return nil, fmt.Errorf("replace keys: %w", err)
	}
	if err = r.finish(k.cfg); err == nil {
		r = r.next()
		err = r.replaceKeys(k.cfg)
	}
	if err != nil {
		r.destroy()
		return nil, fmt.Errorf("replace keys: %w", err)
	}
	return newKeyring(k.cfg, r)
}

// replaceKeys adds an epoch and a cluster key, and replaces the credential, request, signing and CA keys. It keeps the
// public half of each old signing key as a compromised key. r must share no entry with another ring.
func (r *ring) replaceKeys(cfg Config) error {
	epoch := r.newest(dataKey).number + 1
	if epoch > lastEpoch {
		return errors.New("all epochs are used up")
	}
	numbers := map[purpose]uint32{dataKey: epoch, snapshotKey: epoch, clusterKey: epoch}
	for _, e := range slices.Clone(r.entries) {
		if !slices.Contains([]purpose{credentialKey, requestKey, signingKey, caKey}, e.purpose) {
			continue
		}
		numbers[e.purpose] = e.number + 1
		r.entries = slices.DeleteFunc(r.entries, func(other *entry) bool { return other == e })
		if e.purpose != signingKey {
			e.secret.Destroy()
			continue
		}
		public := publicKey(e).Key
		e.secret.Use(func(seed []byte) { copy(seed, public) })
		r.add(&entry{purpose: compromisedKey, number: e.number, created: e.created, secret: e.secret})
	}
	for _, p := range purposesOf(blobReplaced) {
		if number, ok := numbers[p]; ok {
			if err := r.addNew(cfg, p, number); err != nil {
				return err
			}
		}
	}
	return nil
}

// parent returns the key from which the member and log keys are derived: the newest cluster key, or the index
// key if the keys were never replaced. Its number is the lowest epoch that may encrypt.
func (r *ring) parent() *entry {
	if r.replaced() {
		return r.newest(clusterKey)
	}
	return r.newest(indexKey)
}

func (r *ring) replaced() bool {
	return slices.ContainsFunc(r.entries, func(e *entry) bool { return e.purpose == clusterKey })
}

// CompromisedKeys returns the public signing keys that [Keyring.Replace] has withdrawn, oldest first.
func (k *Keyring) CompromisedKeys() (keys []PublicKey) {
	for _, e := range k.ring.Load().entries {
		if e.purpose == compromisedKey {
			public := make([]byte, keyBytes)
			e.secret.Use(func(b []byte) { copy(public, b) })
			keys = append(keys, describeKey(public, e.created))
		}
	}
	return keys
}

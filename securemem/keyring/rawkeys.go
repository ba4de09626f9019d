//go:build dumptest

package keyring

import (
	"cmp"
	"crypto/sha3"
	"fmt"

	"cloakroom/internal/collector"
)

// RawKey is one key for the dump test. Every bit is inverted, so that the test does not find
// this copy on the heap.
type RawKey struct {
	Name     string
	Inverted []byte
}

// RawKeysForTest lists the raw keys: those of the ring, the keys that Ed25519 and X-Wing expand from
// their seeds, the API CA, slot, source, member and log keys, and the cached token, directory and
// subkeys. It exists only in builds with the tag dumptest.
func (k *Keyring) RawKeysForTest() []RawKey {
	k.mu.Lock()
	defer k.mu.Unlock()
	var keys []RawKey
	add := func(name string, key []byte) {
		inverted := make([]byte, len(key))
		for i, b := range key {
			inverted[i] = ^b
		}
		keys = append(keys, RawKey{name, inverted})
	}
	r := k.ring.Load()
	for _, e := range r.entries {
		if e.purpose == compromisedKey {
			continue // it is public
		}
		e.secret.Use(func(b []byte) {
			add(fmt.Sprintf("key of purpose %d, number %d", e.purpose, e.number), b)
			switch e.purpose {
			case signingKey, caKey:
				s, prefix := expandSeed(b)
				add(fmt.Sprintf("scalar of Ed25519 key %d of purpose %d", e.number, e.purpose), s.Bytes())
				add(fmt.Sprintf("prefix of Ed25519 key %d of purpose %d", e.number, e.purpose), prefix[:])
			case snapshotKey:
				// X-Wing expands its seed to two seeds for ML-KEM and one for X25519.
				parts := sha3.SumSHAKE256(b, 3*keyBytes) // wiped: by the next garbage collection
				for i, part := range []string{"d", "z", "x"} {
					add(fmt.Sprintf("%s of snapshot identity %d", part, e.number), parts[i*keyBytes:(i+1)*keyBytes])
				}
			}
		})
	}
	derived := func(name string, e *entry, purpose string, context ...byte) {
		_ = k.derive(e.secret, purpose, context, func(key []byte) error {
			add(name, key)
			return nil
		})
	}
	derived("key of the API's CA", r.newest(caKey), apiCAPurpose, 0)
	derived("slot key", r.newest(indexKey), "slot")
	derived("source key", r.newest(indexKey), "source")
	derived("member key", r.parent(), "member")
	derived("pepper", r.newest(indexKey), "pepper")
	derived("log key", r.parent(), "log")
	for f := range *k.tokens.Load() {
		derived(fmt.Sprintf("token key of field %d", f), r.newest(indexKey), "token", byte(f>>8), byte(f))
	}
	for e := range *k.entries.Load() {
		derived(fmt.Sprintf("key of the directory's log in epoch %d", e), r.find(dataKey, uint32(e)), entryPurpose)
	}
	for id := range *k.openings.Load() {
		epoch := uint32(id >> 32)
		n := uint32(id)
		parent := cmp.Or(r.find(dataKey, epoch), k.retired.find(dataKey, epoch))
		derived(fmt.Sprintf("subkey %d of epoch %d", n, epoch), parent, "sealing",
			byte(n>>24), byte(n>>16), byte(n>>8), byte(n))
	}
	collector.Run()
	return keys
}

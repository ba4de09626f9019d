package keyring

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"runtime"
	"sync/atomic"

	"cloakroom"
	"cloakroom/internal/collector"
	"cloakroom/securemem"
)

// These caches are immutable maps behind atomic pointers, so readers never wait. A writer copies
// the map, which happens only for a new field or a new subkey.
type (
	ciphers  map[cloakroom.FieldNumber]*securemem.Block
	keyCache map[uint64]*cachedKey
)

// cachedKey is the cipher of one subkey, cached for decryption.
type cachedKey struct {
	aead *securemem.AEAD
	used atomic.Bool // used since evict last passed over it
}

// SlotCipher is AES-256 under the slot key.
func (k *Keyring) SlotCipher() *securemem.Block { return k.slot }

// GrantCipher returns XChaCha20-Poly1305 under the key of browser grants. The keyring owns it.
func (k *Keyring) GrantCipher() *securemem.AEAD { return k.grants }

// GrantIDCipher returns the cipher that hashes the subjects of a browser grant. The keyring owns it.
func (k *Keyring) GrantIDCipher() *securemem.Block { return k.grantIDs }

// TokenCipher is AES-256 under the token key of a field. The first call for a
// field derives the key; later ones take no lock.
func (k *Keyring) TokenCipher(f cloakroom.FieldNumber) (*securemem.Block, error) {
	if b := (*k.tokens.Load())[f]; b != nil {
		return b, nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if b := (*k.tokens.Load())[f]; b != nil {
		return b, nil // another goroutine built it in the meantime
	}
	if k.closed {
		return nil, fmt.Errorf("token cipher of field %d: %w", f, ErrClosed)
	}
	defer collector.Soon()
	return k.buildTokenCipher(f)
}

// MakeTokenCiphers derives the token key of each field ahead of its first use. That key turns a pseudonym into the
// [cloakroom.RecordToken] under which the field's record is stored.
func (k *Keyring) MakeTokenCiphers(fields ...cloakroom.FieldNumber) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	defer collector.Soon()
	for _, f := range fields {
		if _, err := k.buildTokenCipher(f); err != nil {
			return err
		}
	}
	return nil
}

// buildTokenCipher derives and caches the token cipher of a field. The caller holds k.mu and calls
// collector.Soon afterwards.
func (k *Keyring) buildTokenCipher(f cloakroom.FieldNumber) (block *securemem.Block, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("token cipher of field %d: %w", f, err)
		}
	}()
	if k.closed {
		return nil, ErrClosed
	}
	old := *k.tokens.Load()
	if b := old[f]; b != nil {
		return b, nil
	}
	if len(old) >= maxTokenCiphers {
		return nil, cloakroom.ErrMemoryFull
	}
	index := k.ring.Load().newest(indexKey).secret
	err = k.derive(index, "token", binary.BigEndian.AppendUint16(nil, uint16(f)), func(key []byte) (err error) {
		block, err = k.cfg.Memory.NewBlock(key)
		return err
	})
	if err != nil {
		return nil, err
	}
	next := maps.Clone(old)
	next[f] = block
	k.tokens.Store(&next)
	return block, nil
}

// Opening returns the cipher that decrypts messages of an epoch and a subkey number, or
// [ErrUnknownKey]. It takes no lock if the cipher is cached, and otherwise derives it.
//
// The cipher stays usable as long as the caller refers to it, even if the keyring evicts it. Call
// runtime.KeepAlive after its last use.
func (k *Keyring) Opening(e cloakroom.Epoch, n cloakroom.SealingNumber) (*securemem.AEAD, error) {
	if o := (*k.openings.Load())[subkeyID(e, n)]; o != nil {
		if !o.used.Load() { // avoids writing to a shared cache line on every call
			o.used.Store(true)
		}
		return o.aead, nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	a, err := k.buildSubkey(e, n)
	if err != nil {
		return nil, fmt.Errorf("open under epoch %d, number %d: %w", e, n, err)
	}
	return a, nil
}

func subkeyID(e cloakroom.Epoch, n cloakroom.SealingNumber) uint64 {
	return uint64(e)<<32 | uint64(n)
}

// buildSubkey returns the cipher of a subkey, which it derives and caches if necessary.
// k.mu is held.
func (k *Keyring) buildSubkey(e cloakroom.Epoch, n cloakroom.SealingNumber) (aead *securemem.AEAD, err error) {
	if k.closed {
		return nil, ErrClosed
	}
	old := *k.openings.Load()
	if o := old[subkeyID(e, n)]; o != nil {
		return o.aead, nil
	}
	parent := cmp.Or(k.ring.Load().find(dataKey, uint32(e)), k.retired.find(dataKey, uint32(e)))
	if parent == nil {
		return nil, k.ring.Load().missing(e)
	}
	next := maps.Clone(old)
	defer collector.Soon()
	if len(next) >= k.cfg.maxOpenings {
		k.evict(next)
		defer collector.Run() // frees the evicted cipher's key memory for the next derivation
	}
	number := binary.BigEndian.AppendUint32(nil, uint32(n))
	err = k.derive(parent.secret, "sealing", number, func(key []byte) (err error) {
		aead, err = k.cfg.Memory.NewAEAD(key)
		return err
	})
	if err != nil {
		return nil, err
	}
	next[subkeyID(e, n)] = &cachedKey{aead: aead}
	k.openings.Store(&next)
	return aead, nil
}

// evict removes one key that has not been used since the last pass, or an arbitrary key if all have
// (second chance). It spares the current subkey. Readers may still hold the cipher and are not
// counted, so a finalizer destroys it.
func (k *Keyring) evict(from keyCache) {
	current := k.subkey.Load()
	var victim uint64
	for id, o := range from {
		if current != nil && o.aead == current.aead {
			continue
		}
		victim = id
		if !o.used.Load() {
			break
		}
		o.used.Store(false)
	}
	runtime.SetFinalizer(from[victim].aead, k.destroyEvicted)
	delete(from, victim)
}

// destroyEvicted is the finalizer of an evicted cipher. It does nothing after Close, because the
// cipher's memory may have been wiped and unmapped by then.
func (k *Keyring) destroyEvicted(a *securemem.AEAD) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.closed {
		a.Destroy()
	}
}

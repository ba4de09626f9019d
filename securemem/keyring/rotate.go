package keyring

import (
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"

	"cloakroom"
	"cloakroom/internal/collector"
)

// The methods in this file change the epochs of a keyring while it is in use. No other key changes.

// ErrRetiredKey is returned for a message that is encrypted under an epoch below the keyring's lowest.
// Unlike [ErrUnknownKey], no newer keyring can help.
var ErrRetiredKey = errors.New("its key was retired")

// errOtherKeys refuses a keyring that differs in more than its epochs.
var errOtherKeys = errors.New("it is not a version of this keyring")

// Stage creates the next version, which adds an epoch. The keyring decrypts under that epoch at
// once, but encrypts under the previous one until [Keyring.Switch].
func (k *Keyring) Stage() error {
	return k.change("stage data key", func(old *ring) (*ring, error) {
		epoch := old.newest(dataKey).number + 1
		if epoch > lastEpoch {
			return nil, errors.New("all epochs are used up")
		}
		r := old.next()
		r.staged = true
		return r, r.addEpoch(k.cfg, epoch)
	})
}

// Switch makes the keyring encrypt under its newest epoch.
func (k *Keyring) Switch() { k.SwitchVersion(k.Hash()) }

// SwitchVersion is [Keyring.Switch] if the current version has that hash. It takes no lock unless it
// changes something.
func (k *Keyring) SwitchVersion(hash [32]byte) { k.setStaged(hash, false) }

// Unswitch makes the keyring encrypt under the epoch before its newest, if it has one. It is for a decoded keyring
// whose cluster may not have switched to the newest epoch yet. The blob does not record that.
func (k *Keyring) Unswitch() { k.setStaged(k.Hash(), true) }

// setStaged sets whether the newest epoch only decrypts (staged) or also encrypts, if the current version has that
// hash.
func (k *Keyring) setStaged(hash [32]byte, staged bool) {
	if k.ring.Load().staged == staged {
		return
	}
	_ = k.change("switch data key", func(old *ring) (*ring, error) { // fails only after Close
		r := *old
		if r.hash == hash { // another goroutine may have staged a version that nobody else has yet
			r.staged = staged
		}
		return &r, nil
	})
}

// Rotate is [Keyring.Stage] followed by [Keyring.Switch], for a keyring that no other node holds.
func (k *Keyring) Rotate() error {
	err := k.Stage()
	if err == nil {
		k.Switch()
	}
	return err
}

// Retire creates the next version, which has only the newest epoch. Every holder of a version gets
// the same result. [Keyring.Opening] still serves the other epochs until [Keyring.WipeRetired],
// because a request may have read a record before it was rewrapped.
func (k *Keyring) Retire() error { return k.change("retire data keys", k.withoutOldEpochs) }

// RetiredHash returns the hash that the keyring would have after [Keyring.Retire].
func (k *Keyring) RetiredHash() ([32]byte, error) {
	k.mu.Lock() // keeps Close from wiping the keys
	defer k.mu.Unlock()
	if k.closed {
		return [32]byte{}, ErrClosed
	}
	r, err := k.withoutOldEpochs(k.ring.Load())
	return r.hash, err
}

func (k *Keyring) withoutOldEpochs(old *ring) (*ring, error) {
	r := old.next()
	newest := old.newest(dataKey).number
	r.entries = slices.DeleteFunc(r.entries, func(e *entry) bool { return e.ofEpoch() && e.number < newest })
	return r, r.finish(k.cfg)
}

// Adopt replaces the current version by the one in blob, which is in guarded memory. It refuses an
// older version. A new epoch is staged, as after [Keyring.Stage].
func (k *Keyring) Adopt(blob []byte) error {
	return k.change("adopt keyring", func(old *ring) (*ring, error) {
		r, err := k.decodeSibling(old, blob)
		if err != nil {
			return nil, err
		}
		r.staged = old.staged || r.newest(dataKey) != old.newest(dataKey)
		err = r.finish(k.cfg)
		if err == nil && r.version < old.version {
			err = fmt.Errorf("version %d is older than %d", r.version, old.version)
		}
		if err != nil {
			r.destroyExcept(old)
		}
		return r, err
	})
}

// Merge creates the next version, which also has the epochs that only other has. It does nothing if
// there are none. The result depends only on the two keyrings.
func (k *Keyring) Merge(other *Keyring) error {
	blob, err := other.Encode()
	if err != nil {
		return err
	}
	defer blob.Destroy()
	return k.change("merge keyrings", func(old *ring) (_ *ring, err error) {
		var from *ring
		blob.Use(func(b []byte) { from, err = k.decodeSibling(old, b) })
		if err != nil {
			return nil, err
		}
		r := old.next()
		for _, e := range from.entries {
			if own := old.find(e.purpose, e.number); own == nil {
				r.add(e)
			} else if own != e {
				err = fmt.Errorf("both have an epoch %d, with different keys", e.number)
			}
		}
		if err == nil && len(r.entries) == len(old.entries) {
			return old, nil
		}
		if err == nil {
			err = r.finish(k.cfg)
		}
		if err != nil {
			from.destroyExcept(old)
		}
		return r, err
	})
}

// Previous returns the hash of the version before the current one, or zeros.
func (k *Keyring) Previous() [32]byte { return k.ring.Load().prevHash }

// Created returns when the newest epoch was created, in Unix seconds.
func (k *Keyring) Created() int64 { return k.ring.Load().newest(dataKey).created }

// WipeRetired wipes the data keys that the current version no longer has.
func (k *Keyring) WipeRetired() {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, e := range k.retired.entries {
		k.evictEpoch(cloakroom.Epoch(e.number))
	}
	k.retired.destroy()
	k.retired.entries = nil
}

// change replaces the ring by the one that next makes from it, and disposes of the keys that are left over.
func (k *Keyring) change(what string, next func(old *ring) (*ring, error)) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed {
		return fmt.Errorf("%s: %w", what, ErrClosed)
	}
	defer collector.Soon()
	old := k.ring.Load()
	r, err := next(old)
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	r.computePublicKeys()
	k.ring.Store(r)
	if r.active(dataKey) != old.active(dataKey) {
		k.subkey.Store(nil)
	}
	for _, e := range old.entries {
		now := r.find(e.purpose, e.number)
		if now == e {
			continue
		}
		k.evictEpoch(cloakroom.Epoch(e.number))
		if now == nil && e.purpose == dataKey {
			k.retired.add(e)
		} else {
			e.secret.Destroy()
		}
	}
	return nil
}

// evictEpoch removes the ciphers of an epoch from the caches. As in evict, a finalizer destroys them. k.mu is held.
func (k *Keyring) evictEpoch(epoch cloakroom.Epoch) {
	openings := maps.Clone(*k.openings.Load())
	entries := maps.Clone(*k.entries.Load())
	for id, o := range openings {
		if id>>32 == uint64(epoch) {
			runtime.SetFinalizer(o.aead, k.destroyEvicted)
			delete(openings, id)
		}
	}
	if aead := entries[epoch]; aead != nil {
		runtime.SetFinalizer(aead, k.destroyEvicted)
		delete(entries, epoch)
	}
	k.openings.Store(&openings)
	k.entries.Store(&entries)
	collector.Soon()
}

package keyring

import (
	"errors"
	"fmt"
	"sync/atomic"

	"cloakroom"
	"cloakroom/securemem"
)

// sealingKey is the key that currently encrypts messages.
type sealingKey struct {
	epoch  cloakroom.Epoch
	number cloakroom.SealingNumber
	aead   *securemem.AEAD
	seals  atomic.Uint64 // messages reserved so far; never decreases
}

var errReusedNumber = errors.New("sealing number was handed out twice")

// Sealing returns the current sealing key and reserves n messages under it. The caller must not encrypt
// more than n. Sealing takes no lock unless it needs a new key: at the first call, after every 2^31
// messages, and after a rotation. Then it fetches a sealing number from the directory.
func (k *Keyring) Sealing(n int) (cloakroom.Epoch, cloakroom.SealingNumber, *securemem.AEAD, error) {
	if n < 1 || uint64(n) > k.cfg.maxSeals {
		return 0, 0, nil, fmt.Errorf("reserve %d seals: want 1 to %d", n, k.cfg.maxSeals)
	}
	if s := k.sealing.Load(); s.reserve(n, k.cfg.maxSeals) {
		return s.epoch, s.number, s.aead, nil
	}
	s, err := k.nextSealing(n)
	if err != nil {
		return 0, 0, nil, fmt.Errorf("take a sealing key: %w", err)
	}
	return s.epoch, s.number, s.aead, nil
}

// reserve counts n more messages and reports whether they are within the limit. Refused messages
// stay counted, so every later reservation under this key fails too.
func (s *sealingKey) reserve(n int, limit uint64) bool {
	return s != nil && s.seals.Add(uint64(n)) <= limit
}

// nextSealing replaces the current sealing key, unless another goroutine already has, and reserves
// n messages.
func (k *Keyring) nextSealing(n int) (*sealingKey, error) {
	k.numberMu.Lock()
	defer k.numberMu.Unlock()
	old := k.sealing.Load()
	if old.reserve(n, k.cfg.maxSeals) {
		return old, nil
	}
	number, err := k.cfg.NextSealingNumber()
	if err != nil {
		return nil, err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed {
		return nil, ErrClosed
	}
	epoch := cloakroom.Epoch(k.ring.Load().active(dataKey).number)
	if old != nil && old.epoch == epoch && old.number == number {
		return nil, errReusedNumber
	}
	aead, err := k.buildSealingKey(epoch, number)
	if err != nil {
		return nil, err
	}
	s := &sealingKey{epoch: epoch, number: number, aead: aead}
	s.seals.Store(uint64(n))
	k.sealing.Store(s)
	return s, nil
}

package keyring

import (
	"errors"
	"fmt"
	"sync/atomic"

	"cloakroom"
	"cloakroom/securemem"
)

// subkey is the key that currently encrypts messages.
type subkey struct {
	epoch    cloakroom.Epoch
	number   cloakroom.SealingNumber
	aead     *securemem.AEAD
	messages atomic.Uint64 // messages reserved so far; never decreases
}

var errReusedNumber = errors.New("subkey number was handed out twice")

// Sealing returns the current subkey and reserves n messages under it. The caller must not encrypt
// more than n. Sealing takes no lock unless it needs a new key: at the first call, after every 2^31
// messages, and after a rotation. Then it fetches a subkey number from the directory.
func (k *Keyring) Sealing(n int) (cloakroom.Epoch, cloakroom.SealingNumber, *securemem.AEAD, error) {
	if n < 1 || uint64(n) > k.cfg.maxMessages {
		return 0, 0, nil, fmt.Errorf("reserve %d messages: want 1 to %d", n, k.cfg.maxMessages)
	}
	if s := k.subkey.Load(); s.reserve(n, k.cfg.maxMessages) {
		return s.epoch, s.number, s.aead, nil
	}
	s, err := k.nextSubkey(n)
	if err != nil {
		return 0, 0, nil, fmt.Errorf("take a subkey: %w", err)
	}
	return s.epoch, s.number, s.aead, nil
}

// reserve counts n more messages and reports whether they are within the limit. Refused messages
// stay counted, so every later reservation under this key fails too.
func (s *subkey) reserve(n int, limit uint64) bool {
	return s != nil && s.messages.Add(uint64(n)) <= limit
}

// nextSubkey replaces the current subkey, unless another goroutine already has, and reserves
// n messages.
func (k *Keyring) nextSubkey(n int) (*subkey, error) {
	k.numberMu.Lock()
	defer k.numberMu.Unlock()
	old := k.subkey.Load()
	if old.reserve(n, k.cfg.maxMessages) {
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
	aead, err := k.buildSubkey(epoch, number)
	if err != nil {
		return nil, err
	}
	s := &subkey{epoch: epoch, number: number, aead: aead}
	s.messages.Store(uint64(n))
	k.subkey.Store(s)
	return s, nil
}

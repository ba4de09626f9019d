package keyring

import (
	"encoding/binary"
	"fmt"
	"time"

	"cloakroom/internal/collector"
	"cloakroom/securemem"
)

// AuditCipher derives AES-256 under the audit key of a month. The key is the same in every
// version of the keyring. The caller destroys the cipher before the keyring's memory closes.
func (k *Keyring) AuditCipher(year int, month time.Month) (block *securemem.Block, err error) {
	err = k.deriveAudit("audit", year, month, func(key []byte) (err error) {
		block, err = k.cfg.Memory.NewBlock(key)
		return err
	})
	return block, err
}

// ActorCipher is like [Keyring.AuditCipher]. It derives XChaCha20-Poly1305 for the actors of a month.
func (k *Keyring) ActorCipher(year int, month time.Month) (aead *securemem.AEAD, err error) {
	err = k.deriveAudit("audit-actor", year, month, func(key []byte) (err error) {
		aead, err = k.cfg.Memory.NewXAEAD(key)
		return err
	})
	return aead, err
}

func (k *Keyring) deriveAudit(purpose string, year int, month time.Month, use func(key []byte) error) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed {
		return fmt.Errorf("audit cipher: %w", ErrClosed)
	}
	defer collector.Soon()
	context := append(binary.BigEndian.AppendUint16(nil, uint16(year)), byte(month))
	return k.derive(k.ring.Load().newest(indexKey).secret, purpose, context, use)
}

package keyring

import (
	"encoding/binary"
	"fmt"
	"time"

	"cloakroom/internal/collector"
	"cloakroom/securemem"
)

// AuditCipher derives AES-256 under the audit key of a month, for the lines before any [Replacement]. The key is
// the same in every version of the keyring. The caller destroys the cipher before the keyring's memory closes.
func (k *Keyring) AuditCipher(year int, month time.Month) (*securemem.Block, error) {
	return Replacement{keyring: k, parent: k.ring.Load().newest(indexKey)}.AuditCipher(year, month)
}

// ActorCipher is like [Keyring.AuditCipher]. It derives XChaCha20-Poly1305 for the actors of a month.
func (k *Keyring) ActorCipher(year int, month time.Month) (*securemem.AEAD, error) {
	return Replacement{keyring: k, parent: k.ring.Load().newest(indexKey)}.ActorCipher(year, month)
}

// AuditIndexCipher derives XChaCha20-Poly1305 for the index of the audit log. Only [Keyring.Replace] changes its key.
// The caller destroys the cipher before the keyring's memory closes.
func (k *Keyring) AuditIndexCipher() (aead *securemem.AEAD, err error) {
	parent := k.ring.Load().newest(indexKey)
	for _, r := range k.Replacements() {
		parent = r.parent
	}
	err = k.deriveAudit(parent, "audit-index", 0, 0, func(key []byte) (err error) {
		aead, err = k.cfg.Memory.NewXAEAD(key)
		return err
	})
	return aead, err
}

// Replacement holds the audit keys from one [Keyring.Replace] to the next.
type Replacement struct {
	At time.Time // the first whole second after the keys were replaced

	keyring *Keyring
	parent  *entry
}

// Replacements lists the replacements of the keys, oldest first.
func (k *Keyring) Replacements() (list []Replacement) {
	for _, e := range k.ring.Load().entries {
		if e.purpose == clusterKey {
			list = append(list, Replacement{time.Unix(e.created+1, 0), k, e})
		}
	}
	return list
}

// AuditCipher is [Keyring.AuditCipher] for the lines from r.At on.
func (r Replacement) AuditCipher(year int, month time.Month) (block *securemem.Block, err error) {
	err = r.keyring.deriveAudit(r.parent, "audit", year, month, func(key []byte) (err error) {
		block, err = r.keyring.cfg.Memory.NewBlock(key)
		return err
	})
	return block, err
}

// ActorCipher is [Keyring.ActorCipher] for the lines from r.At on.
func (r Replacement) ActorCipher(year int, month time.Month) (aead *securemem.AEAD, err error) {
	err = r.keyring.deriveAudit(r.parent, "audit-actor", year, month, func(key []byte) (err error) {
		aead, err = r.keyring.cfg.Memory.NewXAEAD(key)
		return err
	})
	return aead, err
}

func (k *Keyring) deriveAudit(
	parent *entry, purpose string, year int, month time.Month, use func(key []byte) error,
) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed {
		return fmt.Errorf("audit cipher: %w", ErrClosed)
	}
	defer collector.Soon()
	context := append(binary.BigEndian.AppendUint16(nil, uint16(year)), byte(month))
	return k.derive(parent.secret, purpose, context, use)
}

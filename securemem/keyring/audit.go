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
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed {
		return nil, fmt.Errorf("audit cipher: %w", ErrClosed)
	}
	defer collector.Soon()
	context := append(binary.BigEndian.AppendUint16(nil, uint16(year)), byte(month))
	err = k.derive(k.ring.Load().newest(indexKey).secret, "audit", context, func(key []byte) (err error) {
		block, err = k.cfg.Memory.NewBlock(key)
		return err
	})
	return block, err
}

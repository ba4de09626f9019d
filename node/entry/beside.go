package entry

import (
	"context"
	"errors"
	"fmt"
	"io"

	"cloakroom"
	"cloakroom/securemem/keyring"
)

// KeysBeside returns the keys for a node without a folder. others are nodes of this process, and it copies
// the keys from the first that still has them. If others is empty, it generates the keys of a new cluster.
func (d *Door) KeysBeside(ctx context.Context, others []*Door) (*keyring.Keyring, error) {
	if len(others) == 0 {
		if _, err := io.ReadFull(d.cfg.Random, d.id[:]); err != nil {
			return nil, fmt.Errorf("draw cluster id: %w", err)
		}
		return keyring.New(d.KeyringConfig())
	}
	d.id = others[0].id
	var faults []error
	for _, giver := range others {
		keys, err := giver.handOver(ctx, d.KeyringConfig())
		if err == nil {
			return keys, nil
		}
		faults = append(faults, err)
	}
	return nil, fmt.Errorf("take over the keys: %w", errors.Join(faults...))
}

// handOver copies the keyring for another node of the same process. The encoded keyring passes from the
// key region to a guarded buffer of the taker, where it is decoded and wiped. So the keys are never on the
// heap and never leave the process. Close waits until the copy is done.
func (d *Door) handOver(ctx context.Context, taker keyring.Config) (*keyring.Keyring, error) {
	d.keysMu.RLock()
	defer d.keysMu.RUnlock()
	if !d.mayGive() {
		return nil, fmt.Errorf("node %s has none to give: %w", d.cfg.Name, cloakroom.ErrUnavailable)
	}
	blob, err := d.keys.Encode()
	if err != nil {
		return nil, err
	}
	defer blob.Destroy()
	buf, err := taker.Memory.Pool().Get(ctx, blob.Len())
	if err != nil {
		return nil, err
	}
	defer buf.Release()
	blob.Use(func(b []byte) { copy(buf.Bytes(), b) })
	return keyring.Decode(taker, buf.Bytes())
}

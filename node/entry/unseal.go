package entry

import (
	"context"
	"errors"
	"fmt"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/node/folder"
	"cloakroom/node/stage"
	"cloakroom/securemem"
	"cloakroom/securemem/hybrid"
	"cloakroom/securemem/keyring"
	"cloakroom/securemem/recovery"
)

// Unseal accepts one share, in guarded memory. With the last share needed, it decrypts this node's keyring
// file and gives the node the keys. A wrong or repeated share returns [cloakroom.ErrShare] with the reason,
// and changes nothing. A node that has its keys reports that, and ignores the share.
func (d *Door) Unseal(ctx context.Context, share []byte) (sysapi.UnsealStatus, error) {
	switch d.cfg.Stage.Get() {
	case stage.Sealed, stage.Pending:
	case stage.Starting, stage.Ready:
		return sysapi.UnsealStatus{}, nil
	default:
		return sysapi.UnsealStatus{Sealed: true}, cloakroom.Because(cloakroom.ErrState, "this node is "+d.cfg.Stage.Get().String()+" and has no keys to unseal")
	}
	u := &d.unsealing
	u.mu.Lock()
	defer u.mu.Unlock()
	if err := d.beginUnseal(); err != nil {
		return sysapi.UnsealStatus{Sealed: true}, err
	}
	if len(u.own.list) < u.own.needed && u.own.has(share) {
		return d.gathered(), cloakroom.Because(cloakroom.ErrShare, "this node has that share in a file: bring another one")
	}
	have, seed, err := u.gathering.Offer(share)
	if err == nil && seed == nil {
		have, seed, err = u.own.addTo(u.gathering) // every time, because a gathering expires
	}
	status := d.UnsealStatus(have)
	if err != nil || seed == nil {
		return status, err
	}
	if err := d.openWith(ctx, seed, "custodians"); err != nil {
		return status, err
	}
	status.Sealed, status.LapsesSec = false, 0
	return status, nil
}

// openWith decrypts the keyring file with seed, gives the node the keys, and destroys the seed.
// The caller holds d.unsealing.mu.
func (d *Door) openWith(ctx context.Context, seed *securemem.Secret, by string) error {
	defer seed.Destroy()
	if err := d.recordOwnShares(ctx); err != nil {
		return err
	}
	keys, err := d.OpenKeyring(d.unsealing.file, seed)
	if err != nil {
		return err
	}
	version := keys.Version()
	if !d.Bring(keys) {
		keys.Close()
	}
	d.cfg.Logger.Info("unsealed by its "+by, "version", version)
	return nil
}

// OpenKeyring decrypts a keyring file with the seed that was combined from shares, and destroys the seed.
func (d *Door) OpenKeyring(file []byte, seed *securemem.Secret) (*keyring.Keyring, error) {
	defer seed.Destroy()
	keys, _, err := keyring.OpenFile(d.KeyringConfig(), file, hybrid.NewIdentity(seed))
	if errors.Is(err, keyring.ErrFile) {
		return nil, d.damagedKeyring(err)
	}
	if err != nil {
		return nil, fmt.Errorf("unseal: %w", err)
	}
	return keys, nil
}

// beginUnseal creates the gathering of shares if there is none. The caller holds d.unsealing.mu.
func (d *Door) beginUnseal() (err error) {
	u := &d.unsealing
	if u.closed {
		return cloakroom.ErrUnavailable
	}
	if u.gathering == nil {
		u.gathering, u.file, err = d.NewGathering()
	}
	return err
}

// NewGathering reads the keyring file, and returns it with an empty gathering for the shares that its
// header lists.
func (d *Door) NewGathering() (*recovery.Gathering, []byte, error) {
	if d.cfg.Folder == nil {
		return nil, nil, cloakroom.Because(cloakroom.ErrState, "this node keeps nothing on disk")
	}
	file, err := d.cfg.Folder.Keyring()
	if errors.Is(err, folder.ErrMissing) {
		return nil, nil, cloakroom.Because(cloakroom.ErrState, "this node has no keyring file yet: unseal another node, it hands the keys over. If there is none, copy keyring.age from a backup into its folder")
	}
	if err != nil {
		return nil, nil, fmt.Errorf("unseal: %w", err)
	}
	header, err := keyring.ReadFileHeader(file)
	if err != nil {
		return nil, nil, d.damagedKeyring(err)
	}
	if directory.ID(header.Cluster) != d.id {
		return nil, nil, d.damagedKeyring(errors.New("it is of another cluster than node.json"))
	}
	gathering, err := recovery.NewGathering(recovery.Config{Memory: d.cfg.Memory, Cluster: d.id, Public: header.Recovery, Now: d.cfg.Now})
	return gathering, file, err
}

// damagedKeyring logs err, and returns an error that tells the custodian what to do instead.
func (d *Door) damagedKeyring(err error) error {
	d.cfg.Logger.Error("keyring file cannot be used", "error", err)
	return cloakroom.Because(cloakroom.ErrState, "the keyring file of this node is damaged: unseal another node, it hands the keys over. If there is none, copy keyring.age from a backup into its folder")
}

// UnsealProgress returns the progress of the unseal.
func (d *Door) UnsealProgress() sysapi.UnsealStatus {
	u := &d.unsealing
	u.mu.Lock()
	defer u.mu.Unlock()
	if at := d.cfg.Stage.Get(); at != stage.Sealed && at != stage.Pending {
		return sysapi.UnsealStatus{}
	}
	if d.beginUnseal() != nil {
		return sysapi.UnsealStatus{Sealed: true}
	}
	return d.gathered()
}

// gathered returns the progress of the unseal, including share files. The caller holds d.unsealing.mu.
func (d *Door) gathered() sysapi.UnsealStatus {
	p := d.unsealing.gathering.Progress()
	p.Have = max(p.Have, min(len(d.unsealing.own.list), p.Threshold))
	return d.UnsealStatus(p)
}

// UnsealStatus converts the progress of a gathering to the document for operators.
func (d *Door) UnsealStatus(p recovery.Progress) sysapi.UnsealStatus {
	s := sysapi.UnsealStatus{Sealed: true, Given: p.Have, Needed: p.Threshold}
	if !p.Until.IsZero() {
		s.LapsesSec = max(int(p.Until.Sub(d.cfg.Now()).Round(time.Second)/time.Second), 1)
	}
	return s
}

// Bring passes unsealed keys to [Door.AwaitKeys]. It returns false if earlier keys are still waiting
// there; the caller then still owns keys.
func (d *Door) Bring(keys *keyring.Keyring) bool {
	select {
	case d.unsealedKeys <- keys:
		return true
	default:
		return false
	}
}

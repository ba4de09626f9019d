package seal

import (
	"errors"
	"fmt"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/node/folder"
	"cloakroom/securemem"
	"cloakroom/securemem/hybrid"
	"cloakroom/securemem/keyring"
	"cloakroom/securemem/recovery"
)

// SaveKeyring writes the keyring file, encrypted to the cluster's recovery recipient. The file is on disk
// when SaveKeyring returns. It also checks the share files of a new node.
func (u *Unsealer) SaveKeyring(ring *keyring.Keyring, public recovery.Public) error {
	file, err := ring.SealFile(public)
	if err != nil {
		return err
	}
	defer u.WipeShares()
	return errors.Join(u.node.Folder.SaveKeyring(file), u.checkOwnShares(&public))
}

// RewriteKeyring rewrites the keyring file, encrypted to the recipient that the directory names. This is how
// keys from a hand-over reach the disk. It runs at every start, because only the custodians can check that
// the existing file still decrypts: corruption would otherwise show only when all nodes need an unseal.
func (u *Unsealer) RewriteKeyring(view *directory.View) error {
	public := PublicRecovery(view.Recovery)
	if u.node.Folder == nil || public == nil {
		return nil
	}
	return u.SaveKeyring(u.keys.Keyring(), *public)
}

// PublicRecovery returns the recipient and the hashes of the shares; nil if the directory has none.
func PublicRecovery(r *directory.Recovery) *recovery.Public {
	if r == nil {
		return nil
	}
	p := &recovery.Public{Recipient: r.Recipient, Threshold: r.Threshold, Others: r.Others}
	for _, hash := range r.Shares {
		p.Shares = append(p.Shares, recovery.Hash(hash))
	}
	return p
}

// DirectoryRecovery is the inverse of [PublicRecovery].
func DirectoryRecovery(p *recovery.Public) *directory.Recovery {
	r := &directory.Recovery{Recipient: p.Recipient, Threshold: p.Threshold, Others: p.Others}
	for _, hash := range p.Shares {
		r.Shares = append(r.Shares, directory.Digest(hash))
	}
	return r
}

// SharesOf returns the set of shares that opens a file which [Unsealer.NewCollector] has returned.
func SharesOf(file []byte) *directory.Recovery {
	header, _ := keyring.ReadFileHeader(file) // NewCollector has checked it
	return DirectoryRecovery(&header.Recovery)
}

// OpenKeyring decrypts a keyring file with the seed that was combined from shares, and destroys the seed.
func (u *Unsealer) OpenKeyring(file []byte, seed *securemem.Secret) (*keyring.Keyring, error) {
	defer seed.Destroy()
	ring, _, err := keyring.OpenFile(u.keys.Config(), file, hybrid.NewIdentity(seed))
	if errors.Is(err, keyring.ErrFile) {
		return nil, u.damagedKeyring(err)
	}
	if err != nil {
		return nil, fmt.Errorf("unseal: %w", err)
	}
	if u.cfg.Older == nil {
		return ring, nil
	}
	if err := MergeOlder(u.keys.Config(), ring, u.cfg.Older(), seed); err != nil {
		ring.Close()
		return nil, cloakroom.Because(cloakroom.ErrState, fmt.Sprintf("the keys of the backups do not fit together (%v): run 'cloakroom backup restore' again, with fewer backups", err))
	}
	return ring, nil
}

// MergeOlder adds the epochs of keyring files to ring.
func MergeOlder(cfg keyring.Config, ring *keyring.Keyring, files [][]byte, seed *securemem.Secret) error {
	for _, file := range files {
		older, _, err := keyring.OpenFile(cfg, file, hybrid.NewIdentity(seed))
		if err != nil {
			return err
		}
		err = ring.Merge(older)
		older.Close()
		if err != nil {
			return err
		}
	}
	return nil
}

// NewCollector reads the keyring file, and returns it with an empty collector for the shares that its
// header lists.
func (u *Unsealer) NewCollector() (*recovery.Collector, []byte, error) {
	if u.node.Folder == nil {
		return nil, nil, cloakroom.Because(cloakroom.ErrState, "this node keeps nothing on disk")
	}
	file, err := u.node.Folder.Keyring()
	if errors.Is(err, folder.ErrMissing) {
		return nil, nil, cloakroom.Because(cloakroom.ErrState, "this node has no keyring file yet: unseal another node, it hands the keys over. If there is none, copy keyring.age from a backup into its folder")
	}
	if err != nil {
		return nil, nil, fmt.Errorf("unseal: %w", err)
	}
	header, err := keyring.ReadFileHeader(file)
	if err != nil {
		return nil, nil, u.damagedKeyring(err)
	}
	if directory.ID(header.Cluster) != u.node.ClusterID {
		return nil, nil, u.damagedKeyring(errors.New("it is of another cluster than node.json"))
	}
	collector, err := recovery.NewCollector(recovery.Config{Memory: u.node.Memory, Cluster: u.node.ClusterID, Public: header.Recovery, Now: u.node.Now})
	return collector, file, err
}

// damagedKeyring logs err, and returns an error that tells the custodian what to do instead.
func (u *Unsealer) damagedKeyring(err error) error {
	u.node.Logger.Error("keyring file cannot be used", "error", err)
	return cloakroom.Because(cloakroom.ErrState, "the keyring file of this node is damaged: unseal another node, it hands the keys over. If there is none, copy keyring.age from a backup into its folder")
}

package backups

import (
	"context"
	"errors"
	"io"
	"path/filepath"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk"
	"cloakroom/internal/backup"
	"cloakroom/node/internal/keys"
	"cloakroom/node/internal/seal"
	"cloakroom/snapshot"
)

// WriteCopies writes copies into dir as a backup that [Load] can read, and reads it back. The keys of manager encrypt
// and sign the backup, so the cluster directory in copies must already record that keyring.
func WriteCopies(
	ctx context.Context, fsys disk.FS, dir string, copies *cluster.Copies, manager *keys.Manager,
) (*backup.Archive, error) {
	path := filepath.Join(dir, "0.tar")
	err := disk.ReplaceBy(fsys, path, func(dst io.Writer) error { return writeCopies(ctx, dst, copies, manager) })
	if err := errors.Join(err, disk.Replace(fsys, filepath.Join(dir, tokensFile), []byte("null"))); err != nil {
		return nil, err
	}
	return ReadFile(fsys, path)
}

func writeCopies(ctx context.Context, dst io.Writer, copies *cluster.Copies, manager *keys.Manager) error {
	view := copies.Directory().Load()
	ring := manager.Keyring()
	cipher := keys.NewStorageCipher(manager, nil)
	w, err := backup.NewWriter(dst, backup.NewHeader(view, max(copies.Newest.UnixMilli(), 1)), ring)
	if err != nil {
		return err
	}
	m := backup.Manifest{KeyringVersion: ring.Version(), Restores: view.Restores()}
	m.Oldest, m.Highest = ring.Epochs()
	err = copies.Walk(m.Oldest, func(g directory.GroupID, at cluster.SnapshotInfo) error {
		part, err := w.CreateSnapshot(g, snapshot.Size(at.Payload))
		if err != nil {
			return err
		}
		encrypted, err := cipher.EncryptSnapshot(part, at)
		if err != nil {
			return err
		}
		_, err = at.View.WriteTo(encrypted)
		return errors.Join(err, encrypted.Close(), ctx.Err())
	})
	if err != nil {
		return err
	}
	file, err := ring.SealFile(*seal.PublicRecovery(view.Recovery))
	if err != nil {
		return err
	}
	return w.Finish(file, m)
}

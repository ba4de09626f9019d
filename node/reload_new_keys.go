package node

import (
	"context"
	"fmt"
	"io"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/internal/backup"
	"cloakroom/node/internal/backups"
)

// checkNewestIsUsed refuses new keys from an older backup than the one that the node would load. The old keys open no backup
// afterwards, so the later writes would be lost for good.
func (n *Node) checkNewestIsUsed(ctx context.Context, from cluster.Recovery) error {
	if n.cfg.FindBackup == nil || from.File == "" {
		return nil
	}
	stored, _ := n.cfg.FindBackup(ctx, BackupQuery{Fingerprint: n.ClusterFingerprint()}) // the folder may be on the old machine
	if stored == nil {
		return nil
	}
	newest, err := readStored(stored, backup.Skim)
	if err != nil {
		return nil // it cannot be used instead
	}
	named, err := backups.ReadFile(n.folder.FS(), from.File)
	if err != nil {
		return err
	}
	if backup.NewestFirst(newest, named) < 0 {
		return fmt.Errorf("%s is newer than %s, which lacks its writes: name it with --from, or move it out of its folder", newest.Name, from.File)
	}
	return nil
}

// storeOnlyCopy saves the backup that `recover --new-keys` has staged where the next start looks for one. The end of the
// restore deletes it from the node's folder, and no other backup has the new keys.
func (n *Node) storeOnlyCopy(ctx context.Context) error {
	if n.cfg.StoreBackup == nil || !n.MemoryOnly() || !n.folder.RestoreHasOnlyCopy() {
		return nil
	}
	a := n.restoring.People
	err := n.cfg.StoreBackup(ctx, backup.FileName(a.Header), func(w io.Writer) error {
		file, err := n.folder.FS().Open(a.Name)
		if err != nil {
			return err
		}
		defer file.Close()
		_, err = io.Copy(w, io.NewSectionReader(file, 0, a.Size))
		return err
	})
	if err != nil {
		return fmt.Errorf("save the only backup under the new keys to %s: %w; mount that disk, and start the node again", n.cfg.BackupFolder, err)
	}
	n.loader.storedOnlyCopy.Store(true)
	// The rotation that follows new keys must not retire the key of this backup.
	note := &directory.NoteBackup{Lineage: n.cluster.Directory().Lineage.ID, Backup: describeBackup(a)}
	return n.cluster.Order(ctx, &directory.Command{NoteBackup: note})
}

// StoredOnlyCopy reports whether this run of a memory-only node has begun with new keys.
func (n *Node) StoredOnlyCopy() bool { return n.loader.storedOnlyCopy.Load() }

package backupload

import (
	"context"
	"errors"
	"fmt"
	"io"

	"cloakroom/internal/backup"
	"cloakroom/internal/ui/cli"
	"cloakroom/node"
)

// Source says where a node's backups are.
type Source struct {
	Folder Folder
	// Earlier has the folders to which the backups went until this start.
	Earlier []Folder
	// GiveUp tells how to start without backups, as in "remove the setting".
	GiveUp string
}

// Configure makes a node load its people from s.
func (s *Source) Configure(cfg *node.Config) {
	cfg.BackupFolder = s.Folder.String()
	cfg.FindBackup = s.find
	cfg.StoreBackup = s.store
}

// find implements [node.Config.FindBackup].
func (s *Source) find(ctx context.Context, q node.BackupQuery) (*node.StoredBackup, error) {
	newest, err := Newest(ctx, s.Folder, q.Fingerprint)
	if q.Loading && (err == nil || errors.Is(err, ErrNoBackup)) {
		for _, folder := range s.Earlier {
			other, failed := Newest(ctx, folder, q.Fingerprint)
			if failed == nil && (newest == nil || backup.NewestFirst(other.archive, newest.archive) < 0) {
				newest = other
			}
		}
	}
	switch {
	case newest != nil:
		open := func() (io.ReadSeekCloser, error) { return newest.folder.Open(context.WithoutCancel(ctx), newest.name) }
		return &node.StoredBackup{Name: newest.archive.Name, Open: open, Expire: newest.expireHistory}, nil
	case !q.Saved && errors.Is(err, ErrNoBackup):
		return nil, nil
	case !q.Loading:
		return nil, errors.New(cli.ErrorText(err))
	}
	return nil, fmt.Errorf("%s. If the disk of the backups is not mounted, mount it. "+
		"If they are lost for good, %s, and so without people", cli.ErrorText(err), s.GiveUp)
}

// store implements [node.Config.StoreBackup]. The backup is from before a restore, so nothing would delete it without a mark.
func (s *Source) store(ctx context.Context, name string, write func(io.Writer) error) error {
	if err := createOnce(ctx, s.Folder, name, write); err != nil {
		return err
	}
	return expire(ctx, s.Folder, name)
}

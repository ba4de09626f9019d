package upcmd

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"

	"cloakroom/cmd/cloakroom/internal/backupstore"
	"cloakroom/internal/wholefile"
)

// createdPaths lists the files, and then the folder, that a run has created for --backup-to.
type createdPaths []string

// setDestination makes the backups go to a folder, and marks that folder if it is new. share is the path of the node's share.
func (s *settings) setDestination(ctx context.Context, text, share string) (created createdPaths, _ error) {
	to, err := backupstore.ParseFolder(text)
	if err != nil || to.String() == s.BackupTo {
		return created, err
	}
	s.BackupTo = to.String()
	if !isBucket(text) {
		if isWithin(s.BackupTo, s.folder.dir) {
			return nil, errors.New("the backups would be lost with the node's folder: name one outside it")
		}
		if share != "" && isWithin(share, s.BackupTo) {
			return nil, errors.New("the share lies in that folder, so a copy of the backups would show everybody: name a --share-file outside it")
		}
		if err = os.Mkdir(s.BackupTo, 0o700); err == nil {
			created = createdPaths{s.BackupTo}
			err = wholefile.Replace(s.BackupTo+".gitignore", 0o600, []byte("*\n")) // git would keep erased people for good
		}
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return created, err
		}
	}
	found, err := to.Identify(ctx, nil)
	if err != nil || !found.Empty && found.ID == backupstore.NoID { // the cluster may know the ID that it has lost
		return created, err
	}
	err = to.Mark(ctx, &found)
	if created != nil {
		made, _ := os.ReadDir(s.BackupTo)
		for _, file := range made {
			created = slices.Insert(created, 0, s.BackupTo+file.Name())
		}
	}
	return created, err
}

// remove cleans up after a run that was refused.
func (c createdPaths) remove() {
	for _, path := range c {
		_ = os.Remove(path) // the refusal matters more
	}
}

package replicas

import (
	"errors"
	"fmt"
	"io"
	"io/fs"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/wal"
	"cloakroom/cluster/wire"
)

// BackupFile stands for the replica's ID in a copy from a backup file.
const BackupFile = directory.BackupFile

// readPart restores a state from the snapshot of g in a backup file.
func (rs *Manager) readPart(file string, g directory.GroupID, restore func(io.Reader) error) (generation uint32, last wal.Snapshot, err error) {
	part, err := rs.local.Config.OpenBackup(file, g)
	if err == nil {
		defer part.Close()
		if err = restore(part); err == nil {
			_, err = io.Copy(io.Discard, part)
		}
	}
	if err != nil {
		return 0, last, fmt.Errorf("%s in %s: %w", g, file, err)
	}
	return part.Generation, wal.Snapshot{Index: part.Index, Term: part.Term}, nil
}

// ReadBackupDirectory returns the directory's state in a backup file, and the position of its last entry.
func (rs *Manager) ReadBackupDirectory(file string) (*directory.Machine, wal.Snapshot, error) {
	state := directory.New()
	_, last, err := rs.readPart(file, directory.DirectoryGroup, state.Restore)
	return state, last, err
}

// ReadBackup loads the state of shard g from a backup file.
func (rs *Manager) ReadBackup(g directory.GroupID, file string) (*Copy, error) {
	p, err := rs.EmptyCopy(g)
	if err != nil {
		return nil, err
	}
	p.replica = BackupFile
	if p.generation, p.last, err = rs.readPart(file, g, p.Restore); err == nil {
		err = rs.checkEpochs(p)
	}
	if err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return p, nil
}

// CopyInBackup describes the copy of g in a backup file, as [Manager.NewestCopyIn] does for folders.
func (rs *Manager) CopyInBackup(file string, g directory.GroupID, dirState *directory.Machine) (wire.CopyReply, error) {
	p, err := rs.ReadBackup(g, file)
	if errors.Is(err, fs.ErrNotExist) { // a backup of the directory alone
		return wire.CopyReply{}, nil
	} else if err != nil {
		return wire.CopyReply{}, err
	}
	reply := p.reply(g, dirState)
	return reply, p.Close()
}

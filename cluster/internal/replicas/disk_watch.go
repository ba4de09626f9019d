package replicas

import (
	"errors"
	"io/fs"
	"syscall"

	"cloakroom/cluster/wal"
)

// WatchDisk checks the node's folder and those of its replicas once a tick, until the cluster closes.
// [groups.Table.DiskFault] has the result.
func (rs *Manager) WatchDisk() {
	tick := rs.local.NextTick()
	for rs.local.Ctx.Err() == nil {
		select {
		case <-tick:
			tick = rs.local.NextTick() // before the check, so that a slow one is followed by the next at once
			rs.groups.CheckDisk(rs.checkDisk)
		case <-rs.local.Ctx.Done():
		}
	}
}

func (rs *Manager) checkDisk() error {
	if err := rs.groups.TimeSync(rs.CheckFolder); err != nil {
		return err
	}
	return rs.CheckReplicaFolders()
}

// CheckFolder returns an error if the node's folder is gone or cannot be written.
func (rs *Manager) CheckFolder() error {
	d := rs.local.Config.Disk
	if d == nil || d.Check == nil {
		return nil
	}
	if err := d.Check(); !errors.Is(err, syscall.EMFILE) && !errors.Is(err, syscall.ENFILE) { // descriptor limits are no disk fault
		return err
	}
	return nil
}

// CheckReplicaFolders returns an error if the folder of a running replica was deleted.
func (rs *Manager) CheckReplicaFolders() error {
	for id := range rs.local.Directory().Groups() {
		g := rs.groups.Group(id)
		if g == nil {
			continue
		}
		if m := g.Member(); m != nil && m.Store != nil {
			dir := rs.FolderOf(id, m.Self.ID)
			if _, err := wal.ReadIdentity(rs.local.Config.Disk.FS, dir); errors.Is(err, wal.ErrNone) && g.Member() == m {
				return &fs.PathError{Op: "read", Path: dir, Err: fs.ErrNotExist}
			}
		}
	}
	return nil
}

package replicas

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk"
	"cloakroom/cluster/wal"
)

// makeFolder durably creates dir.
func makeFolder(fsys disk.FS, dir string) error {
	return errors.Join(fsys.MkdirAll(dir), fsys.SyncDir(filepath.Dir(dir)))
}

// removeLogs removes every replica folder in dir.
func removeLogs(fsys disk.FS, dir string) error {
	entries, err := wal.Folders(fsys, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		err = errors.Join(err, wal.Remove(fsys, filepath.Join(dir, entry.Name())))
	}
	return err
}

// FolderOf returns the folder that holds the log of a local replica.
func (rs *Manager) FolderOf(g directory.GroupID, id string) string {
	d := rs.local.Config.Disk
	if g == directory.DirectoryGroup {
		return filepath.Join(d.Dir, id)
	}
	return filepath.Join(d.Shards, id)
}

// ShardLogs returns the names of the shard replicas' folders.
func (rs *Manager) ShardLogs() (names []string, err error) {
	d := rs.local.Config.Disk
	if d == nil {
		return nil, nil
	}
	entries, err := wal.Folders(d.FS, d.Shards)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read folder of the shards: %w", err)
	}
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	return names, nil
}

// RetireShards marks every shard log on this disk as unusable. The disk is an old copy, and
// lacks votes and writes that other nodes have counted.
func (rs *Manager) RetireShards(reason error) error {
	d := rs.local.Config.Disk
	names, err := rs.ShardLogs()
	for _, name := range names {
		err = errors.Join(err, wal.Retire(d.FS, filepath.Join(d.Shards, name), reason))
	}
	return err
}

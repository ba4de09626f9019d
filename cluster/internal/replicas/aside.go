package replicas

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"cloakroom/cluster/wal"
)

// asideDir returns the folder of the shard logs that were set aside.
func (rs *Manager) asideDir() string {
	return filepath.Join(rs.local.Config.Disk.Shards, wal.AsideFolder)
}

// logsSetAside returns the folders of the shard logs that were set aside.
func (rs *Manager) logsSetAside() (dirs []string, err error) {
	entries, err := wal.Folders(rs.local.Config.Disk.FS, rs.asideDir())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the logs that were set aside: %w", err)
	}
	for _, entry := range entries {
		dirs = append(dirs, filepath.Join(rs.asideDir(), entry.Name()))
	}
	return dirs, nil
}

// setShardLogAside moves a log to the others that were set aside, unless it is there. After a crash it is in one of the
// two places.
func (rs *Manager) setShardLogAside(dir string) error {
	d := rs.local.Config.Disk
	to := filepath.Join(rs.asideDir(), filepath.Base(dir))
	if to == dir {
		return nil
	}
	if err := makeFolder(d.FS, rs.asideDir()); err != nil {
		return fmt.Errorf("set %s aside: %w", dir, err)
	}
	if err := d.FS.Rename(dir, to); err != nil {
		return fmt.Errorf("set %s aside: %w", dir, err)
	}
	rs.local.Logger.Warn("a log may hold writes that its shard lacks, and was set aside", "path", to)
	return errors.Join(d.FS.SyncDir(rs.asideDir()), d.FS.SyncDir(d.Shards))
}

// logParents returns the places of the logs in dir, a folder of shards. Look in this order, because a log may be set
// aside meanwhile.
func logParents(dir string) []string { return []string{dir, filepath.Join(dir, wal.AsideFolder)} }

// FindLog returns the folder of a shard replica's log, which may have been set aside. from is a folder of shards, or ""
// for this node's own. found is false only if the log is certainly gone.
func (rs *Manager) FindLog(from, id string) (dir string, found bool) {
	d := rs.local.Config.Disk
	from = cmp.Or(from, d.Shards)
	for _, parent := range logParents(from) {
		dir = filepath.Join(parent, id)
		if _, err := d.FS.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
			return dir, true
		}
	}
	return filepath.Join(from, id), false
}

// SetAsideDir returns the folder in which this node has set logs of shards aside, or "" if it has none. It does not
// wait for the disk.
func (rs *Manager) SetAsideDir() string {
	if rs.asideCount.Load() == 0 {
		return ""
	}
	return rs.asideDir()
}

// CheckNoneSetAside returns an error if the disk has logs that were set aside. Call it before a step that empties the
// folder of the shards.
func (rs *Manager) CheckNoneSetAside() error {
	aside, err := rs.logsSetAside()
	if len(aside) > 0 {
		return fmt.Errorf("this would delete the old logs in %s, which may hold writes that a shard lacks: "+
			"move that folder elsewhere first, and keep it with a backup and the old shares", rs.asideDir())
	}
	return err
}

// KeptLogs asks a member for the folder in which it keeps unlisted logs of shards that may still be needed. It returns
// "" if the member has none.
func (rs *Manager) KeptLogs(ctx context.Context, node string) (dir string, err error) {
	return rs.kept.Ask(ctx, node, struct{}{})
}

// serveKeptLogs answers [Manager.KeptLogs]. It reads the disk, since a node that has just started has set nothing aside
// yet.
func (rs *Manager) serveKeptLogs(context.Context, struct{}) (string, error) {
	if rs.local.Config.Disk == nil || rs.groups.DiskFault() != nil {
		return rs.SetAsideDir(), nil // a frozen disk would block the caller
	}
	dirs, view, err := rs.unlistedLogs()
	for _, dir := range dirs {
		action := rs.actionFor(view, dir)
		staysAside := action == leaveLog && filepath.Dir(dir) == rs.asideDir()
		if action == setAsideLog || staysAside {
			return rs.asideDir(), nil
		}
	}
	return "", err
}

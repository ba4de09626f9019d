package replicas

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/wal"
)

// logAction is what a node does with a shard's log that the directory no longer lists. A later constant keeps more.
type logAction int

const (
	removeLog   logAction = iota
	setAsideLog           // it may have writes that the shard lacks
	leaveLog              // it is in use, or it is too early to tell
)

// logFacts describes an unlisted log and its shard.
type logFacts struct {
	running  bool // its replica has not stopped yet
	current  bool // it is of the shard's present generation
	seed     bool // the present generation began with all that it holds
	seeding  bool // the present generation has no state yet
	loss     bool // the shard has a loss that is not accepted
	majority bool // most voters of the shard are on nodes that answer
	leader   bool // the shard has a leader
}

// action is the rule of RECOVERY.md: a log goes only while its shard works, and has everything that the log holds or an accepted loss.
func (f logFacts) action() logAction {
	mayHoldLostWrites := f.loss && !f.current && !f.seed
	stopped := !f.majority && !f.leader
	works := f.majority && f.leader
	switch {
	case f.running, f.seeding:
		return leaveLog
	case mayHoldLostWrites, stopped:
		return setAsideLog
	case works:
		return removeLog
	}
	return leaveLog
}

// actionFor applies the rule to the unlisted log in dir. A log that does not say whose it is counts for every shard.
func (rs *Manager) actionFor(view *directory.View, dir string) logAction {
	id, unknown := wal.ReadIdentity(rs.local.Config.Disk.FS, dir)
	name := filepath.Base(dir)
	leaders := rs.net.Monitor.Leaders(view)
	action := removeLog
	for i := range view.Shards {
		s := &view.Shards[i]
		g := rs.groups.Group(directory.ShardGroup(s.ID))
		if g == nil {
			return leaveLog // the shards have not started yet
		}
		if unknown == nil && id.Group != g.ID.String() {
			continue
		}
		m := g.Member()
		status, _ := rs.net.Monitor.GroupStatus(g, nil)
		facts := logFacts{
			running:  m != nil && m.Self.ID == name,
			current:  id.Generation == s.Generation,
			seed:     rs.seededGeneration(dir) == s.Generation,
			seeding:  s.Seed != nil,
			loss:     s.Loss != nil,
			majority: status.Majority,
			leader:   leaders[g.ID] != "",
		}
		action = max(action, facts.action())
	}
	return action
}

// unlistedLogs returns the folders of the shard logs that the returned view does not list for this node, and of those that were set aside.
func (rs *Manager) unlistedLogs() (dirs []string, view *directory.View, err error) {
	names, err := rs.ShardLogs()
	if err != nil {
		return nil, nil, err
	}
	view = rs.local.Directory() // read after the names: a replica is registered before its folder is created
	for _, name := range names {
		if _, r, listed := view.Replica(name); !listed || r.Node != rs.local.Name {
			dirs = append(dirs, filepath.Join(rs.local.Config.Disk.Shards, name))
		}
	}
	aside, err := rs.logsSetAside()
	return append(dirs, aside...), view, err
}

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

// cleanUnlistedLogs removes or sets aside each unlisted log, as the rule says. It reports whether none is left.
func (rs *Manager) cleanUnlistedLogs() (done bool, err error) {
	dirs, view, err := rs.unlistedLogs()
	if err != nil {
		return false, err
	}
	done = true
	for _, dir := range dirs {
		switch rs.actionFor(view, dir) {
		case removeLog:
			err = errors.Join(err, rs.removeShardLog(dir))
		case setAsideLog:
			done = false
			err = errors.Join(err, rs.setShardLogAside(dir))
		case leaveLog:
			done = false
		}
	}
	aside, failed := rs.logsSetAside()
	if failed != nil {
		return false, errors.Join(err, failed)
	}
	rs.asideCount.Store(int32(len(aside)))
	return done && err == nil, err
}

// removeShardLog removes a log for which the rule has said removeLog.
func (rs *Manager) removeShardLog(dir string) error {
	fsys := rs.local.Config.Disk.FS
	if err := wal.Remove(fsys, dir); err != nil {
		return fmt.Errorf("log of a replica that is gone: %w", err)
	}
	if filepath.Dir(dir) != rs.asideDir() {
		return nil
	}
	rs.local.Logger.Info("a log that was set aside is no longer needed, and was removed", "path", dir)
	if left, err := fsys.ReadDir(rs.asideDir()); err != nil || len(left) > 0 {
		return err
	}
	return fsys.RemoveAll(rs.asideDir())
}

// setShardLogAside moves a log to the others that were set aside, unless it is there. After a crash it is in one of the two places.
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

// logParents returns the places of the logs in dir, a folder of shards. Look in this order, because a log may be set aside meanwhile.
func logParents(dir string) []string { return []string{dir, filepath.Join(dir, wal.AsideFolder)} }

// FindLog returns the folder of a shard replica's log, which may have been set aside. from is a folder of shards, or "" for this
// node's own. found is false only if the log is certainly gone.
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

// SetAsideDir returns the folder in which this node has set logs of shards aside, or "" if it has none. It does not wait for the disk.
func (rs *Manager) SetAsideDir() string {
	if rs.asideCount.Load() == 0 {
		return ""
	}
	return absolute(rs.asideDir())
}

// CheckNoneSetAside returns an error if the disk has logs that were set aside. Call it before a step that empties the folder of the shards.
func (rs *Manager) CheckNoneSetAside() error {
	aside, err := rs.logsSetAside()
	if len(aside) > 0 {
		return fmt.Errorf("this would delete the old logs in %s, which may hold writes that a shard lacks: "+
			"move that folder elsewhere first, and keep it with a backup and the old shares", absolute(rs.asideDir()))
	}
	return err
}

// KeptLogs asks a member for the folder in which it keeps unlisted logs of shards that may still be needed. It returns "" if the
// member has none, or runs a release that keeps none.
func (rs *Manager) KeptLogs(ctx context.Context, node string) (dir string, err error) {
	return rs.kept.AskIfKnown(ctx, node, struct{}{})
}

// serveKeptLogs answers [Manager.KeptLogs]. It reads the disk, since a node that has just started has set nothing aside yet.
func (rs *Manager) serveKeptLogs(context.Context, struct{}) (string, error) {
	if rs.local.Config.Disk == nil || rs.groups.DiskFault() != nil {
		return rs.SetAsideDir(), nil // a frozen disk would block the caller
	}
	dirs, view, err := rs.unlistedLogs()
	for _, dir := range dirs {
		isAside := filepath.Dir(dir) == rs.asideDir()
		if action := rs.actionFor(view, dir); action == setAsideLog || isAside && action == leaveLog {
			return absolute(rs.asideDir()), nil
		}
	}
	return "", err
}

// absolute returns dir as an operator on this machine can name it from anywhere.
func absolute(dir string) string {
	if abs, err := filepath.Abs(dir); err == nil {
		return abs
	}
	return dir
}

// noteSeed records that a generation begins with the state of the log in dir.
func (rs *Manager) noteSeed(dir string, generation uint32) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.seeds[dir] = generation
}

// seededGeneration returns the generation that this process has begun from the log in dir, or 0. After a restart the
// node no longer knows, and keeps that log like any other.
func (rs *Manager) seededGeneration(dir string) uint32 {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return rs.seeds[dir]
}

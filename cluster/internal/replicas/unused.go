package replicas

import (
	"errors"
	"fmt"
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

// action is the rule of RECOVERY.md: a log goes only while its shard works, and has everything that the log holds or an
// accepted loss.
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

// unlistedLogs returns the folders of the shard logs that the returned view does not list for this node, and of those
// that were set aside.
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

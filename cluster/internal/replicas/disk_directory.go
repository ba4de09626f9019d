package replicas

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"strings"
	"sync/atomic"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wal"
	"cloakroom/internal/feature"
)

// ErrDamaged means that this node's log of the directory cannot be trusted, and that no other node
// is known to have one.
var ErrDamaged = errors.New("this node's log of the directory is damaged, and it knows no other node that has it")

// StartDirectory starts the local directory replica at the start of the node. kept means that it
// resumes from a log on disk. Without a usable log it gets a new identity.
func (rs *Manager) StartDirectory() (m *groups.Member, kept bool, err error) {
	var self replica.Identity
	if rs.local.Config.Disk != nil {
		if self, kept, err = rs.findDirectoryLog(); err != nil {
			return nil, false, err
		}
	}
	if err := rs.stampShards(); err != nil {
		return nil, false, err
	}
	if kept {
		if m, err = rs.StartMember(rs.groups.Dir, self, rs.local.IsFounder()); !errors.Is(err, wal.ErrDamaged) {
			return m, true, err
		}
		if err := rs.SetAside(self.ID, err); err != nil {
			return nil, false, err
		}
	}
	if self, err = local.NewIdentity(rs.local.Config.Rand); err != nil {
		return nil, false, err
	}
	m, err = rs.StartMember(rs.groups.Dir, self, !kept && rs.local.IsFounder())
	return m, false, err
}

// findDirectoryLog returns the directory replica whose log is on disk. It removes the folders that a
// crash or an unfinished founding has left, and sets a damaged one aside if other nodes may have the
// directory or a recovery is ordered.
func (rs *Manager) findDirectoryLog() (self replica.Identity, found bool, err error) {
	d := rs.local.Config.Disk
	if !d.Returning {
		if err := errors.Join(removeLogs(d.FS, d.Dir), removeLogs(d.FS, d.Shards)); err != nil {
			return self, false, fmt.Errorf("clear what a founding left: %w", err)
		}
	}
	if err := makeFolder(d.FS, d.Dir); err != nil {
		return self, false, fmt.Errorf("make folder of the directory: %w", err)
	}
	entries, err := wal.Folders(d.FS, d.Dir)
	if err != nil {
		return self, false, fmt.Errorf("read folder of the directory: %w", err)
	}
	newest := uint64(0)
	for _, entry := range entries {
		if strings.Contains(entry.Name(), wal.AsideMark) {
			continue
		}
		id, boot, err := wal.Inspect(d.FS, filepath.Join(d.Dir, entry.Name()))
		switch {
		case errors.Is(err, wal.ErrNone):
			err = wal.Remove(d.FS, filepath.Join(d.Dir, entry.Name()))
		case errors.Is(err, wal.ErrDamaged):
			err = rs.SetAside(entry.Name(), err)
		case err == nil && boot > newest:
			self, newest, found = replica.Identity{ID: id.ID, Addr: id.Addr}, boot, true
		}
		if err != nil {
			return self, false, err
		}
	}
	return self, found, nil
}

// SetAside renames the folder of a damaged or obsolete directory replica. It returns ErrDamaged
// instead if the log is damaged, the node has no seeds, and no recovery is ordered.
func (rs *Manager) SetAside(id string, reason error) error {
	d := rs.local.Config.Disk
	if errors.Is(reason, wal.ErrDamaged) && len(rs.local.Config.Network.Seeds) == 0 && (d.Recovering == nil || !d.Recovering()) {
		return fmt.Errorf("%w: %w", ErrDamaged, reason)
	}
	rs.local.Logger.Log(rs.local.Ctx, LogLevelFor(slog.LevelError, reason), "replica of the directory set aside", "replica", id, "error", reason)
	return wal.SetAside(d.FS, filepath.Join(d.Dir, id), rs.local.Boot())
}

// openDirectoryStore opens or creates the log of a directory replica.
func (rs *Manager) openDirectoryStore(conf wal.Config) (*wal.Store, error) {
	past := &directoryReplay{local: rs.local, groups: rs.groups, machine: directory.New()}
	conf.Check, conf.CheckSnapshot, conf.Seen = past.entry, past.snapshot, rs.local.Config.Disk.Seen
	conf.Reached = rs.local.History().MinPosition(conf.Identity.ID)
	if _, _, err := wal.Inspect(conf.FS, conf.Dir); errors.Is(err, wal.ErrNone) {
		level := rs.local.LatestView().Settings.Level
		if rs.local.IsFounder() {
			level = rs.local.Config.Settings.Level
		}
		conf.Signed = conf.Sign != nil && feature.Level(level).SignedLog() // if this node exits beside the first release, that must open the folder
	}
	store, err := openOrCreate(conf)
	if err != nil {
		return nil, err
	}
	if conf.Sign != nil && !store.Signed() && past.machine.Load().Features().SignedLog() {
		return nil, errors.Join(fmt.Errorf("%w: it is not signed, as it was when the level was raised", wal.ErrDamaged), store.Close())
	}
	if err := rs.local.Config.Disk.Opened(conf.Boot); err != nil {
		return nil, errors.Join(fmt.Errorf("note that the log was opened: %w", err), store.Close())
	}
	if err := rs.checkAge(past); err != nil {
		return nil, errors.Join(err, store.Close())
	}
	past.finish()
	return store, nil
}

// checkAge calls [local.Disk.CheckAge] for the first log of the directory that this process opens. The replica has not
// started yet, because each election adds an entry, and an old log would catch up by being refused often enough.
func (rs *Manager) checkAge(past *directoryReplay) error {
	check := rs.local.Config.Disk.CheckAge
	view := past.machine.Load()
	checked := rs.ageChecked.Swap(true)
	if checked || check == nil || view.Epoch == 0 {
		return nil
	}
	return check(view, past.index)
}

// ReadDirectory replays the log of a directory replica in dir, and returns the resulting state and
// the position of the last entry.
func (rs *Manager) ReadDirectory(dir string) (*directory.Machine, wal.Snapshot, error) {
	past := &directoryReplay{local: rs.local, groups: rs.groups, machine: directory.New()}
	conf := wal.Config{FS: rs.local.Config.Disk.FS, Dir: dir, Sign: rs.local.Config.SignLog, Check: past.entry, CheckSnapshot: past.snapshot}
	last, err := wal.Read(conf)
	if err == nil && conf.Sign != nil && past.machine.Load().Features().SignedLog() {
		err = wal.Signed(conf)
	}
	return past.machine, last, err
}

// ReplaceDirectory replaces the local directory replica by self, the only voter of a new log that
// begins with state at index. The old logs are set aside. After a crash at any point, a second
// recovery finds either an old log or the new one.
func (rs *Manager) ReplaceDirectory(self replica.Identity, state *directory.Machine, index uint64) error {
	d, g := rs.local.Config.Disk, rs.groups.Dir
	logs := rs.logConfig(g, self)
	home := logs.Dir
	logs.Dir, logs.Signed = home+wal.AsideMark+"new", logs.Sign != nil
	store, err := wal.Create(logs)
	if err != nil {
		return err
	}
	conf := rs.replicaConfig(g, self, &directoryMachine{Machine: state})
	conf.Store, conf.Seed = store, index
	if err := errors.Join(replica.WriteSeed(conf), store.Close()); err != nil {
		return errors.Join(err, wal.Remove(d.FS, logs.Dir))
	}
	rs.groups.StopMember(g)
	entries, err := wal.Folders(d.FS, d.Dir)
	for _, entry := range entries {
		if !strings.Contains(entry.Name(), wal.AsideMark) {
			err = errors.Join(err, wal.SetAside(d.FS, filepath.Join(d.Dir, entry.Name()), rs.local.Boot()))
		}
	}
	if err != nil {
		return err
	}
	if err := errors.Join(d.FS.Rename(logs.Dir, home), d.FS.SyncDir(d.Dir)); err != nil {
		return err
	}
	m, err := rs.StartMember(g, self, false)
	if err == nil {
		rs.groups.SetMember(g, m)
	}
	return err
}

// directoryReplay rebuilds the directory from the log on disk, including uncommitted entries. It tells
// a starting node where the other nodes are, until the group has a leader.
type directoryReplay struct {
	local   *local.Node
	groups  *groups.Table
	machine *directory.Machine
	index   uint64      // the last index applied to machine
	done    atomic.Bool // the log was read
}

// finish publishes the replayed state as local.DiskView.
func (r *directoryReplay) finish() {
	r.done.Store(true)
	if view := r.machine.Load(); view.Epoch > 0 {
		r.local.DiskView.Store(view)
	}
	r.machine = nil // the store keeps r, to check the files that it writes later
}

// entry decrypts and replays one log entry. If decryption fails, the log is damaged or belongs to
// another cluster.
func (r *directoryReplay) entry(index uint64, encrypted []byte) error {
	data, err := r.groups.DecryptDirectory(nil, encrypted)
	if err != nil {
		return err
	}
	if !r.done.Load() && index > r.index { // the log may overlap the snapshot
		r.machine.Apply(index, data)
		r.index = index
	}
	return nil
}

// snapshot reads a snapshot to its end, which checks its signature. It restores only the one that the replay begins with.
func (r *directoryReplay) snapshot(from io.Reader, info wal.Snapshot) error {
	checkOnly := r.done.Load()
	if r.local.Config.OpenSnapshot != nil {
		opened, err := r.local.Config.OpenSnapshot(from, replica.SnapshotInfo{Group: directory.DirectoryGroup.String(),
			Generation: r.groups.Dir.Generation.Load(), Index: info.Index, Term: info.Term, CheckOnly: checkOnly})
		if err != nil {
			return err
		}
		from = opened
	}
	if checkOnly {
		_, err := io.Copy(io.Discard, from)
		return err
	}
	machine := directory.New()
	if err := machine.Restore(from); err != nil {
		return err
	}
	if _, err := io.Copy(io.Discard, from); err != nil {
		return err
	}
	r.machine = machine
	r.index = info.Index
	return nil
}

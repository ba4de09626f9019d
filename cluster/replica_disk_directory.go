package cluster

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"strings"
	"sync/atomic"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wal"
)

// ErrDamaged means that this node's log of the directory cannot be trusted, and that no other node
// is known to have one.
var ErrDamaged = errors.New("this node's log of the directory is damaged, and it knows no other node that has it")

// directoryIdentity returns the identity of the local directory replica: the one whose log is on
// disk (kept is true), or a new one.
func (rs *replicas) directoryIdentity() (self replica.Identity, kept bool, err error) {
	if rs.cfg.Disk != nil {
		if self, kept, err = rs.findDirectoryLog(); kept || err != nil {
			return self, kept, err
		}
	}
	self, err = newIdentity(rs.cfg.Rand)
	return self, false, err
}

// findDirectoryLog returns the directory replica whose log is on disk. It removes the folders that a
// crash or an unfinished founding has left, and sets a damaged one aside if other nodes may have the
// directory or a recovery is ordered.
func (rs *replicas) findDirectoryLog() (self replica.Identity, found bool, err error) {
	d := rs.cfg.Disk
	if !d.Returning {
		if err := errors.Join(d.removeLogs(d.Dir), d.removeLogs(d.Shards)); err != nil {
			return self, false, fmt.Errorf("clear what a founding left: %w", err)
		}
	}
	if err := d.make(d.Dir); err != nil {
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
			err = rs.setAside(entry.Name(), err)
		case err == nil && boot > newest:
			self, newest, found = replica.Identity{ID: id.ID, Addr: id.Addr}, boot, true
		}
		if err != nil {
			return self, false, err
		}
	}
	return self, found, nil
}

// setAside renames the folder of a damaged or obsolete directory replica. It returns ErrDamaged
// instead if the log is damaged, the node has no seeds, and no recovery is ordered.
func (rs *replicas) setAside(id string, reason error) error {
	d := rs.cfg.Disk
	if errors.Is(reason, wal.ErrDamaged) && len(rs.cfg.Network.Seeds) == 0 && (d.Recovering == nil || !d.Recovering()) {
		return fmt.Errorf("%w: %w", ErrDamaged, reason)
	}
	rs.cfg.Logger.Log(rs.ctx, logLevelFor(slog.LevelError, reason), "replica of the directory set aside", "replica", id, "error", reason)
	return wal.SetAside(d.FS, filepath.Join(d.Dir, id), rs.boot())
}

// openDirectoryStore opens or creates the log of a directory replica.
func (rs *replicas) openDirectoryStore(conf wal.Config) (*wal.Store, error) {
	past := &directoryReplay{groups: rs.groups, machine: directory.New()}
	conf.Check, conf.CheckSnapshot, conf.Seen = past.entry, past.snapshot, rs.cfg.Disk.Seen
	conf.Reached = rs.history.Load().minPosition(conf.Identity.ID)
	if _, _, err := wal.Inspect(conf.FS, conf.Dir); errors.Is(err, wal.ErrNone) {
		level := rs.latestView().Settings.Level
		if rs.isFounder() {
			level = rs.cfg.Settings.Level
		}
		conf.Signed = conf.Sign != nil && level > 0 // at cluster level 0, a downgrade to the first release must work
	}
	store, err := openOrCreate(conf)
	if err != nil {
		return nil, err
	}
	if conf.Sign != nil && !store.Signed() && past.machine.Load().Settings.Level > 0 {
		return nil, errors.Join(fmt.Errorf("%w: it is not signed, as it was when the level was raised", wal.ErrDamaged), store.Close())
	}
	if err := rs.cfg.Disk.Opened(conf.Boot); err != nil {
		return nil, errors.Join(fmt.Errorf("note that the log was opened: %w", err), store.Close())
	}
	past.finish()
	return store, nil
}

// directoryReplay rebuilds the directory from the log on disk, including uncommitted entries. It tells
// a starting node where the other nodes are, until the group has a leader.
type directoryReplay struct {
	groups  *groups
	machine *directory.Machine
	index   uint64      // the last index applied to machine
	done    atomic.Bool // the log was read
}

// finish publishes the replayed state as local.diskView.
func (r *directoryReplay) finish() {
	r.done.Store(true)
	if view := r.machine.Load(); view.Epoch > 0 {
		r.groups.diskView.Store(view)
	}
	r.machine = nil // the store keeps r, to check the files that it writes later
}

// entry decrypts and replays one log entry. If decryption fails, the log is damaged or belongs to
// another cluster.
func (r *directoryReplay) entry(index uint64, sealed []byte) error {
	data, err := r.groups.openDirectory(nil, sealed)
	if err != nil {
		return err
	}
	if !r.done.Load() && index > r.index { // the log may overlap the snapshot
		r.machine.Apply(index, data)
		r.index = index
	}
	return nil
}

// snapshot reads a snapshot to its end.
func (r *directoryReplay) snapshot(from io.Reader, of wal.Snapshot) error {
	opened, err := from, error(nil)
	if r.groups.cfg.OpenSnapshot != nil {
		opened, err = r.groups.cfg.OpenSnapshot(from, SnapshotInfo{Group: directory.DirectoryGroup.String(),
			Generation: r.groups.dir.generation.Load(), Index: of.Index, Term: of.Term})
		if err != nil {
			return err
		}
	}
	machine := directory.New()
	if err := machine.Restore(opened); err != nil {
		return err
	}
	if _, err := io.Copy(io.Discard, opened); err != nil {
		return err
	}
	if !r.done.Load() {
		r.machine, r.index = machine, of.Index
	}
	return nil
}

package replicas

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wal"
)

// logConfig returns the location and the identity of a local replica's log.
func (rs *Manager) logConfig(g *groups.Group, self replica.Identity) wal.Config {
	d := rs.local.Config.Disk
	return wal.Config{
		FS: d.FS, Dir: rs.FolderOf(g.ID, self.ID), Boot: rs.local.Boot(), Logger: rs.local.Logger,
		Identity: wal.Identity{Group: g.ID.String(), Generation: g.Generation.Load(), ID: self.ID, Addr: self.Addr},
		Sign:     rs.local.Config.SignLog, SegmentSize: d.SegmentSize,
	}
}

// openStore opens or creates the log of a replica. Opening reads the whole snapshot, so it also loads a shard's state
// into machine, unless that is nil. loaded is the index of that state, or 0 if the replica has yet to load it.
func (rs *Manager) openStore(g *groups.Group, self replica.Identity, machine local.Machine) (store *wal.Store, loaded uint64, err error) {
	d, conf := rs.local.Config.Disk, rs.logConfig(g, self)
	if g.ID == directory.DirectoryGroup {
		store, err = rs.openDirectoryStore(conf)
		return store, 0, err
	}
	opening := &shardLogChecker{local: rs.local, group: g.ID, generation: conf.Identity.Generation}
	conf.Check = opening.entry
	conf.Signed = conf.Sign != nil
	conf.Reached = rs.reportedPosition(self.ID)
	if err := makeFolder(d.FS, d.Shards); err != nil {
		return nil, 0, fmt.Errorf("make folder of the shards: %w", err)
	}
	inOpen := true
	conf.CheckSnapshot = func(from io.Reader, info wal.Snapshot) (err error) {
		if !inOpen || !conf.Signed {
			return opening.snapshot(from, info)
		}
		loaded, err = opening.loadSigned(from, info, machine)
		return err
	}
	if conf.Signed {
		conf.CheckOwnSnapshot = opening.ownSnapshot
	}
	store, err = openOrCreate(conf)
	inOpen = false
	return store, loaded, err
}

// writeNewLog gives write an empty log for a shard replica, in place of one that an earlier attempt left. The caller closes the log.
func (rs *Manager) writeNewLog(g *groups.Group, self replica.Identity, write func(*wal.Store) error) (*wal.Store, error) {
	if err := wal.Remove(rs.local.Config.Disk.FS, rs.FolderOf(g.ID, self.ID)); err != nil {
		return nil, err
	}
	store, _, err := rs.openStore(g, self, nil)
	if err != nil {
		return nil, err
	}
	if err := write(store); err != nil {
		return nil, errors.Join(err, store.Close())
	}
	return store, nil
}

// WriteSeed writes the copy p to disk as the first state of the new replica self, at index. The copy keeps the log open for
// [Manager.StartSeeded], because opening it would read the whole state again.
func (rs *Manager) WriteSeed(g *groups.Group, self replica.Identity, p *Copy, index uint64) (err error) {
	p.store, err = rs.writeNewLog(g, self, func(store *wal.Store) error {
		conf := rs.replicaConfig(g, self, &decryptingMachine{Machine: p})
		conf.Store, conf.Seed = store, index
		return replica.WriteSeed(conf)
	})
	if err == nil {
		rs.noteSeed(p.dir, g.Generation.Load())
	}
	return err
}

// Persist stops m, which ran in memory, and writes its state and log to disk. If that succeeds, the
// caller closes m and may then start the same identity from there.
func (rs *Manager) Persist(g *groups.Group, m *groups.Member) error {
	store, err := rs.writeNewLog(g, m.Self, func(store *wal.Store) error { return m.Replica.Persist(store) })
	if err == nil {
		err = store.Close()
	}
	if err == nil {
		rs.markMigrated(m.Self.ID)
	}
	return err
}

// openOrCreate opens the log in conf.Dir, or creates one if there is none.
func openOrCreate(conf wal.Config) (*wal.Store, error) {
	switch _, _, err := wal.Inspect(conf.FS, conf.Dir); {
	case err == nil:
		return wal.Open(conf)
	case errors.Is(err, wal.ErrNone):
		return wal.Create(conf)
	default:
		return nil, err
	}
}

// shardLogChecker verifies that the entries and snapshots of a shard's log can be decrypted.
type shardLogChecker struct {
	local      *local.Node
	group      directory.GroupID
	generation uint32
	into       local.Machine // if set, the snapshot is restored into it
	opened     []byte        // reused; one caller at a time
}

func (l *shardLogChecker) entry(_ uint64, encrypted []byte) error {
	shard, _ := l.group.Shard()
	opened, err := l.local.Config.OpenBatch(l.opened[:0], uint32(shard), l.generation, encrypted)
	if err == nil {
		l.opened = opened
	}
	return err
}

// decrypt opens the headers of a snapshot. how says what the caller does with it.
func (l *shardLogChecker) decrypt(from io.Reader, at wal.Snapshot, how replica.SnapshotInfo) (io.Reader, error) {
	if l.local.Config.OpenSnapshot == nil {
		return from, nil
	}
	how.Group = l.group.String()
	how.Generation = l.generation
	how.Index, how.Term = at.Index, at.Term
	return l.local.Config.OpenSnapshot(from, how)
}

// loadSigned is for a snapshot whose file has a signed checksum. That shows it to be the one that was decrypted when it was
// written, so the only fault that counts here is a missing key. If machine then holds its state, loadSigned returns its index.
func (l *shardLogChecker) loadSigned(from io.Reader, at wal.Snapshot, machine local.Machine) (index uint64, _ error) {
	plain, err := l.decrypt(from, at, replica.SnapshotInfo{Signed: true})
	if err != nil {
		return 0, err
	}
	// A lack of memory is no damage. The replica tries again, and reports what fails.
	if loaded := machine != nil && machine.Restore(plain) == nil; loaded {
		return at.Index, nil
	}
	return 0, nil
}

// snapshot reads a snapshot to its end.
func (l *shardLogChecker) snapshot(from io.Reader, at wal.Snapshot) error {
	from, err := l.decrypt(from, at, replica.SnapshotInfo{CheckOnly: l.into == nil})
	if err != nil {
		return err
	}
	if l.into != nil {
		if err := l.into.Restore(from); err != nil {
			return err
		}
	}
	_, err = io.Copy(io.Discard, from)
	return err
}

// ownSnapshot decrypts a snapshot that this node has just written, to its end.
func (l *shardLogChecker) ownSnapshot(from io.Reader, at wal.Snapshot) error {
	plain, err := l.decrypt(from, at, replica.SnapshotInfo{CheckOnly: true, Signed: true})
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, plain)
	return err
}

// DestroyMember stops the group's local replica for good and discards its folder. The replica's
// identity is not used again.
func (rs *Manager) DestroyMember(g *groups.Group, reason error) {
	m := g.Member()
	rs.groups.StopMember(g)
	if m == nil || m.Store == nil {
		return
	}
	rs.Discard(g, m.Self.ID, reason)
}

// Discard is [Manager.DestroyMember] for a replica that does not run.
func (rs *Manager) Discard(g *groups.Group, id string, reason error) {
	if err := rs.discard(g, id, reason); err != nil {
		rs.local.Logger.Error("cannot delete the folder of a replica", "group", g.ID.String(), "replica", id, "error", err)
	}
}

// discard gets rid of the folder of a replica that has ended. A directory log is set aside for
// diagnosis. A shard log is deleted, because it may hold values that were erased since. If it may
// still be needed, it is left to [Manager.RunCleanup].
func (rs *Manager) discard(g *groups.Group, id string, reason error) error {
	if g.ID == directory.DirectoryGroup {
		return rs.SetAside(id, reason)
	}
	dir := rs.FolderOf(g.ID, id)
	if rs.actionFor(rs.local.Directory(), dir) != removeLog {
		return nil
	}
	rs.local.Logger.Log(rs.local.Ctx, LogLevelFor(slog.LevelWarn, reason), "log of a shard's replica removed", "group", g.ID.String(), "replica", id, "reason", reason)
	return rs.removeShardLog(dir)
}

// LogLevelFor returns the log level for discarding a replica: level, or Info if the cluster has
// moved the replica elsewhere, as it does after a join or during a long reboot.
func LogLevelFor(level slog.Level, reason error) slog.Level {
	if errors.Is(reason, ErrReplicaLeft) {
		return slog.LevelInfo
	}
	return level
}

// stampShards records this start's boot number in every shard's log, before Disk.Opened records it for the whole folder. A log
// with a lower boot number than the folder's was therefore restored from a copy, and is marked as unusable.
func (rs *Manager) stampShards() error {
	d := rs.local.Config.Disk
	names, err := rs.ShardLogs()
	if err != nil {
		return err
	}
	for _, name := range names {
		dir := filepath.Join(d.Shards, name)
		id, boot, err := wal.Inspect(d.FS, dir)
		switch {
		case err == nil && boot < d.Seen:
			err = wal.Retire(d.FS, dir, fmt.Errorf("%s was last used at boot %d, the node's folder at boot %d: it is an old copy", id.ID, boot, d.Seen))
		case err == nil:
			err = wal.Stamp(d.FS, dir, rs.local.Boot(), rs.local.Config.SignLog)
		}
		if err != nil && !errors.Is(err, wal.ErrDamaged) && !errors.Is(err, wal.ErrNone) { // these two are handled when the log is opened
			return err
		}
	}
	return nil
}

// reportedPosition returns the position that a shard replica's log must have reached. The directory
// accepts positions only from the registered incarnation, so it has all earlier reports by now.
func (rs *Manager) reportedPosition(replica string) wal.Position {
	m := rs.groups.Dir.Member()
	if m == nil {
		return wal.Position{}
	}
	noted := m.DirState.Holdings()[replica]
	return wal.Position{Term: noted.Term, Index: noted.Index}
}

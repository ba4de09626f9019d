package cluster

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wal"
)

// logConfig returns the location and the identity of a local replica's log.
func (rs *replicas) logConfig(g *group, self replica.Identity) wal.Config {
	d := rs.cfg.Disk
	return wal.Config{
		FS: d.FS, Dir: d.folderOf(g.id, self.ID), Boot: rs.boot(), Logger: rs.cfg.Logger,
		Identity: wal.Identity{Group: g.id.String(), Generation: g.generation.Load(), ID: self.ID, Addr: self.Addr},
		Sign:     rs.cfg.SignLog, SegmentSize: d.segment,
	}
}

// openStore opens or creates the log of a replica.
func (rs *replicas) openStore(g *group, self replica.Identity) (*wal.Store, error) {
	d, conf := rs.cfg.Disk, rs.logConfig(g, self)
	if g.id == directory.DirectoryGroup {
		return rs.openDirectoryStore(conf)
	}
	opening := &shardLogChecker{local: rs.local, group: g.id, generation: conf.Identity.Generation}
	conf.Check, conf.CheckSnapshot, conf.Signed = opening.entry, opening.snapshot, conf.Sign != nil
	conf.Reached = rs.reportedPosition(self.ID)
	if err := d.make(d.Shards); err != nil {
		return nil, fmt.Errorf("make folder of the shards: %w", err)
	}
	return openOrCreate(conf)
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
	local      *local
	group      directory.GroupID
	generation uint32
	into       Machine // if set, the snapshot is restored into it
	opened     []byte  // reused; one caller at a time
}

func (l *shardLogChecker) entry(_ uint64, sealed []byte) error {
	shard, _ := l.group.Shard()
	opened, err := l.local.cfg.OpenBatch(l.opened[:0], uint32(shard), l.generation, sealed)
	if err == nil {
		l.opened = opened
	}
	return err
}

// snapshot reads a snapshot to its end.
func (l *shardLogChecker) snapshot(from io.Reader, of wal.Snapshot) error {
	if l.local.cfg.OpenSnapshot != nil {
		opened, err := l.local.cfg.OpenSnapshot(from, SnapshotInfo{Group: l.group.String(), Generation: l.generation, Index: of.Index, Term: of.Term})
		if err != nil {
			return err
		}
		from = opened
	}
	if l.into != nil {
		if err := l.into.Restore(from); err != nil {
			return err
		}
	}
	_, err := io.Copy(io.Discard, from)
	return err
}

// destroyMember stops the group's local replica for good and discards its folder. The replica's
// identity is not used again.
func (rs *replicas) destroyMember(g *group, reason error) {
	m := g.member.Load()
	rs.stopMember(g)
	if m == nil || m.store == nil {
		return
	}
	if err := rs.discard(g, m.self.ID, reason); err != nil {
		rs.cfg.Logger.Error("cannot delete the folder of a replica", "group", g.id.String(), "replica", m.self.ID, "error", err)
	}
}

// discard gets rid of the folder of a replica that has ended. A directory log is set aside for
// diagnosis. A shard log is deleted, because it may hold values that were erased since.
func (rs *replicas) discard(g *group, id string, reason error) error {
	if g.id == directory.DirectoryGroup {
		return rs.setAside(id, reason)
	}
	rs.cfg.Logger.Log(rs.ctx, logLevelFor(slog.LevelWarn, reason), "log of a shard's replica removed", "group", g.id.String(), "replica", id, "reason", reason)
	return wal.Remove(rs.cfg.Disk.FS, rs.cfg.Disk.folderOf(g.id, id))
}

// logLevelFor returns the log level for discarding a replica: level, or Info if the cluster has
// moved the replica elsewhere, as it does after a join or during a long reboot.
func logLevelFor(level slog.Level, reason error) slog.Level {
	if errors.Is(reason, errReplicaLeft) {
		return slog.LevelInfo
	}
	return level
}

// stampShards records this boot number in every shard's log, before the node's own file records it.
// A log that lacks the boot number in that file was therefore restored from a copy, and is retired.
func (rs *replicas) stampShards() error {
	d := rs.cfg.Disk
	names, err := d.shardLogs()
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
			err = wal.Stamp(d.FS, dir, rs.boot(), rs.cfg.SignLog)
		}
		if err != nil && !errors.Is(err, wal.ErrDamaged) && !errors.Is(err, wal.ErrNone) { // these two are handled when the log is opened
			return err
		}
	}
	return nil
}

// reportedPosition returns the position that a shard replica's log must have reached. The directory
// accepts positions only from the registered incarnation, so it has all earlier reports by now.
func (rs *replicas) reportedPosition(replica string) wal.Position {
	m := rs.dir.member.Load()
	if m == nil {
		return wal.Position{}
	}
	noted := m.dirState.Holdings()[replica]
	return wal.Position{Term: noted.Term, Index: noted.Index}
}

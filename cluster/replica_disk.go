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

// logConfig says where the log of a replica of this node is, and whose.
func (rs *replicas) logConfig(g *group, self replica.Identity) wal.Config {
	d := rs.cfg.Disk
	return wal.Config{
		FS: d.FS, Dir: d.folderOf(g.id, self.ID), Boot: rs.boot(), Logger: rs.cfg.Logger,
		Identity: wal.Identity{Group: g.id.String(), Generation: g.generation.Load(), ID: self.ID, Addr: self.Addr},
		Sign:     rs.cfg.SignLog, SegmentSize: d.segment,
	}
}

// openStore opens the folder of a replica, or makes it.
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

// openOrCreate opens a folder that has a replica, and makes one where there is none.
func openOrCreate(conf wal.Config) (*wal.Store, error) {
	switch _, _, err := wal.Look(conf.FS, conf.Dir); {
	case err == nil:
		return wal.Open(conf)
	case errors.Is(err, wal.ErrNone):
		return wal.Create(conf)
	default:
		return nil, err
	}
}

// shardLogChecker makes sure that what a shard's log holds can be opened.
type shardLogChecker struct {
	local      *local
	group      directory.GroupID
	generation uint32
	into       Machine // takes the snapshot; nil: it is only read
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

// dismiss ends the group's member for good: its identity is not used again. Its
// folder goes with it.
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

// discard takes away the folder of a replica that is done with. One of the
// directory is kept for whoever wants to know what happened; one of a shard holds
// what may have been erased since.
func (rs *replicas) discard(g *group, id string, reason error) error {
	if g.id == directory.DirectoryGroup {
		return rs.setAside(id, reason)
	}
	rs.cfg.Logger.Log(rs.ctx, logLevelFor(slog.LevelWarn, reason), "log of a shard's replica removed", "group", g.id.String(), "replica", id, "reason", reason)
	return wal.Remove(rs.cfg.Disk.FS, rs.cfg.Disk.folderOf(g.id, id))
}

// logLevelFor is the log level for giving up a replica. Nobody needs to act if the cluster
// has moved it elsewhere, as it does after a join or during a long reboot.
func logLevelFor(level slog.Level, reason error) slog.Level {
	if errors.Is(reason, errReplicaLeft) {
		return slog.LevelInfo
	}
	return level
}

// stampShards notes this start in the log of every shard, before the start is noted in
// the node's own file: a log that does not know a start which is there was put back from
// a copy.
func (rs *replicas) stampShards() error {
	d := rs.cfg.Disk
	names, err := d.shardLogs()
	if err != nil {
		return err
	}
	for _, name := range names {
		dir := filepath.Join(d.Shards, name)
		id, boot, err := wal.Look(d.FS, dir)
		switch {
		case err == nil && boot < d.Seen:
			err = wal.Retire(d.FS, dir, fmt.Errorf("%s was last used at boot %d, the node's folder at boot %d: it is an old copy", id.ID, boot, d.Seen))
		case err == nil:
			err = wal.Stamp(d.FS, dir, rs.boot(), rs.cfg.SignLog)
		}
		if err != nil && !errors.Is(err, wal.ErrDamaged) && !errors.Is(err, wal.ErrNone) { // which is found when it is to be opened
			return err
		}
	}
	return nil
}

// witnessed returns how far the log of a shard's replica must reach. The directory takes
// positions from the registered life only, so all that former lives told is here by now.
func (rs *replicas) reportedPosition(replica string) wal.Reach {
	m := rs.dir.member.Load()
	if m == nil {
		return wal.Reach{}
	}
	noted := m.dirState.Holdings()[replica]
	return wal.Reach{Term: noted.Term, Index: noted.Index}
}

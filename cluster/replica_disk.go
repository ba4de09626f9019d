package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wal"
)

// keepsLog reports whether a replica of this node has its log on disk.
func (c *Cluster) keepsLog(g *group, id string) bool {
	if c.cfg.Disk == nil || g.id == directory.DirectoryGroup {
		return c.cfg.Disk != nil
	}
	_, r, there := c.Directory().Replica(id)
	return there && r.Durable || c.isSettled(id)
}

// folderOf returns where a replica of this node has its log.
func (d *Disk) folderOf(g directory.GroupID, id string) string {
	if g == directory.DirectoryGroup {
		return filepath.Join(d.Dir, id)
	}
	return filepath.Join(d.Shards, id)
}

// logConfig says where the log of a replica of this node is, and whose.
func (c *Cluster) logConfig(g *group, self replica.Identity) wal.Config {
	d := c.cfg.Disk
	return wal.Config{
		FS: d.FS, Dir: d.folderOf(g.id, self.ID), Boot: c.boot(), Logger: c.cfg.Logger,
		Identity: wal.Identity{Group: g.id.String(), Generation: g.generation.Load(), ID: self.ID, Addr: self.Addr},
		Sign:     c.cfg.SignLog, SegmentSize: d.segment,
	}
}

// openStore opens the folder of a replica, or makes it.
func (c *Cluster) openStore(g *group, self replica.Identity) (*wal.Store, error) {
	d, conf := c.cfg.Disk, c.logConfig(g, self)
	if g.id == directory.DirectoryGroup {
		return c.openDirectoryStore(conf)
	}
	opening := &shardLog{c: c, group: g.id, generation: conf.Identity.Generation}
	conf.Check, conf.CheckSnapshot, conf.Signed = opening.entry, opening.snapshot, conf.Sign != nil
	conf.Reached = c.witnessed(self.ID)
	if err := d.make(d.Shards); err != nil {
		return nil, fmt.Errorf("make folder of the shards: %w", err)
	}
	return openOrMake(conf)
}

// openOrMake opens a folder that has a replica, and makes one where there is none.
func openOrMake(conf wal.Config) (*wal.Store, error) {
	switch _, _, err := wal.Look(conf.FS, conf.Dir); {
	case err == nil:
		return wal.Open(conf)
	case errors.Is(err, wal.ErrNone):
		return wal.Create(conf)
	default:
		return nil, err
	}
}

// shardLog makes sure that what a shard's log holds can be opened.
type shardLog struct {
	c          *Cluster
	group      directory.GroupID
	generation uint32
	into       Machine // takes the snapshot; nil: it is only read
	opened     []byte  // reused; one caller at a time
}

func (l *shardLog) entry(_ uint64, sealed []byte) error {
	shard, _ := l.group.Shard()
	opened, err := l.c.cfg.OpenBatch(l.opened[:0], uint32(shard), l.generation, sealed)
	if err == nil {
		l.opened = opened
	}
	return err
}

// snapshot reads a snapshot to its end.
func (l *shardLog) snapshot(from io.Reader, of wal.Snapshot) error {
	if l.c.cfg.OpenSnapshot != nil {
		opened, err := l.c.cfg.OpenSnapshot(from, SnapshotInfo{Group: l.group.String(), Generation: l.generation, Index: of.Index, Term: of.Term})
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
func (c *Cluster) dismiss(g *group, reason string) {
	m := g.member.Load()
	c.retire(g)
	if m == nil || m.store == nil {
		return
	}
	if err := c.discard(g, m.self.ID, errors.New(reason)); err != nil {
		c.cfg.Logger.Error("folder of a replica not taken away", "group", g.id.String(), "replica", m.self.ID, "error", err)
	}
}

// discard takes away the folder of a replica that is done with. One of the
// directory is kept for whoever wants to know what happened; one of a shard holds
// what may have been erased since.
func (c *Cluster) discard(g *group, id string, reason error) error {
	if g.id == directory.DirectoryGroup {
		return c.setAside(id, reason)
	}
	c.cfg.Logger.Warn("log of a shard's replica removed", "group", g.id.String(), "replica", id, "reason", reason)
	return wal.Remove(c.cfg.Disk.FS, c.cfg.Disk.folderOf(g.id, id))
}

// shardLogs returns the names of the folders of shards' replicas, none without a disk.
func (d *Disk) shardLogs() (names []string, err error) {
	if d == nil {
		return nil, nil
	}
	entries, err := d.FS.ReadDir(d.Shards)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read folder of the shards: %w", err)
	}
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	return names, nil
}

// stampShards notes this start in the log of every shard, before the start is noted in
// the node's own file: a log that does not know a start which is there was put back from
// a copy.
func (c *Cluster) stampShards() error {
	d := c.cfg.Disk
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
			err = wal.Stamp(d.FS, dir, c.boot(), c.cfg.SignLog)
		}
		if err != nil && !errors.Is(err, wal.ErrDamaged) && !errors.Is(err, wal.ErrNone) { // which is found when it is to be opened
			return err
		}
	}
	return nil
}

// retireShards notes that no log of a shard on this disk may be gone on from: the
// disk is a copy, and has forgotten votes and writes that were counted.
func (d *Disk) retireShards(reason error) error {
	names, err := d.shardLogs()
	for _, name := range names {
		err = errors.Join(err, wal.Retire(d.FS, filepath.Join(d.Shards, name), reason))
	}
	return err
}

// comeBack starts a replica of a shard from its log on disk. One whose log is gone
// or damaged leaves: an empty one under its name would forget votes and writes.
func (k *keeping) comeBack(ctx context.Context, r *directory.ReplicaInfo) time.Duration {
	d := k.c.cfg.Disk
	if d == nil {
		return whenever // its node's file says nothing of a folder any more
	}
	_, _, err := wal.Look(d.FS, d.folderOf(k.g.id, r.ID))
	fresh := errors.Is(err, wal.ErrNone) && r.Life == k.c.life && r.ID != k.sowing.sown
	if err == nil || fresh {
		if err = k.bring(replica.Identity{ID: r.ID, Addr: r.Address}); err == nil {
			return atOnce
		}
	}
	if !errors.Is(err, wal.ErrNone) && !errors.Is(err, wal.ErrDamaged) {
		k.c.trouble(k.g, "replica not started", err)
		return whenever
	}
	return k.lost(ctx, r.ID, err)
}

// lost has a replica leave whose log can't be gone on from. The last voter stays
// as it is, since there is nobody to catch up from, and its folder with it.
func (k *keeping) lost(ctx context.Context, id string, reason error) time.Duration {
	err := k.c.step(ctx, &directory.Command{SetReplica: &directory.SetReplica{Group: k.g.id, ID: id, State: directory.Leaving}})
	if err != nil && !errors.Is(err, cloakroom.ErrNotFound) {
		k.g.lost.Store(true)
		k.c.trouble(k.g, "the log of a replica is gone or damaged, and it cannot be replaced", errors.Join(reason, err))
		return whenever
	}
	k.c.cfg.Logger.Warn("the log of a replica cannot be used; a new replica takes its place", "group", k.g.id.String(), "replica", id, "error", reason)
	k.c.spend(id)
	return atOnce
}

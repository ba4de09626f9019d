package bootstrap

import (
	"context"
	"errors"
	"io"
	"strings"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/replicas"
	"cloakroom/cluster/replica"
)

// Copies are the newest copies of all groups on one machine, read without a running cluster.
type Copies struct {
	*Plan
	replicas *replicas.Manager
}

// ReadCopies finds a copy of every group in the folders or backups of cfg.Disk and of the recovery order. It calls no other node,
// and changes no file. It uses only the fields of cfg that are needed to read and decrypt. The copies are to replace all logs
// of the node, so it fails if some were set aside.
func ReadCopies(ctx context.Context, cfg local.Config, order Order) (*Copies, error) {
	lo, err := local.New(cfg)
	if err != nil {
		return nil, err
	}
	defer lo.Cancel()
	rc := &Recoverer{local: lo, groups: groups.New(lo)}
	rc.replicas = replicas.New(replicas.Config{Local: lo, Groups: rc.groups})
	if err := rc.replicas.CheckNoneSetAside(); err != nil {
		return nil, stateError("%v", err)
	}
	p, restore := &Plan{order: order}, cfg.Disk.Restore
	if restore != nil {
		p.order = Order{File: restore.Files[0]}
	}
	if err := rc.planDirectory(p); err != nil {
		return nil, err
	}
	if err := rc.checkOldCopies(p); err != nil {
		return nil, err
	}
	if restore != nil {
		p.order.File = restore.Shards
	}
	p.view = p.dirState.Load()
	p.Schema = p.view.Schema.Epoch
	for i := range p.view.Shards {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if err := rc.planShard(ctx, p, &p.view.Shards[i]); err != nil {
			return nil, err
		}
		if f := &p.Shards[i]; f.Copy.Replica == "" {
			return nil, stateError("%s: name a backup or another node's folder with --from",
				strings.Join(append([]string{"this machine has no copy of " + directory.ShardGroup(f.Shard).String()}, f.Faults...), "; "))
		}
	}
	return &Copies{p, rc.replicas}, nil
}

// Directory returns the private copy of the directory, which the caller may change before [Copies.Walk].
func (c *Copies) Directory() *directory.Machine { return c.dirState }

// Walk passes the state of each shard to visit, and then that of the directory. It holds one shard at a time in memory. It fails
// if a record is encrypted under a key epoch below lowest.
func (c *Copies) Walk(lowest cloakroom.Epoch, visit func(directory.GroupID, replica.SnapshotInfo) error) error {
	pass := func(g directory.GroupID, at replica.SnapshotInfo) (err error) {
		defer at.View.Release()
		at.Group = g.String()
		if at.Payload, err = at.View.WriteTo(io.Discard); err != nil {
			return err
		}
		return visit(g, at)
	}
	for i := range c.Shards {
		f := &c.Shards[i]
		g, at := directory.ShardGroup(f.Shard), replica.SnapshotInfo{Generation: f.Copy.Generation, Index: f.Copy.Index, Term: f.Copy.Term}
		p, err := c.read(g, f)
		if err != nil {
			return err
		}
		if _, retired := p.SeedableMachine.(local.EpochMachine).Epochs(lowest); retired > 0 {
			err = stateError("the copy of %s needs a key that was retired: use a newer one", g)
		} else if at.View, err = p.Snapshot(); err == nil {
			err = pass(g, at)
		}
		if err := errors.Join(err, p.Close()); err != nil {
			return err
		}
	}
	return pass(directory.DirectoryGroup, replica.SnapshotInfo{Generation: c.view.Directory.Generation, Index: c.index, Term: 1, View: c.dirState.Snapshot()})
}

func (c *Copies) read(g directory.GroupID, f *Finding) (*replicas.Copy, error) {
	if f.Copy.Replica == replicas.BackupFile {
		return c.replicas.ReadBackup(g, f.Backup)
	}
	folder, _ := c.replicas.FindLog(f.Backup, f.Copy.Replica)
	return c.replicas.ReadCopy(g, folder)
}

package cluster

import (
	"context"
	"iter"
	"math"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/reconcile"
	"cloakroom/cluster/internal/replicas"
	"cloakroom/cluster/state"
)

type (
	// Snapshot reads the encrypted snapshot of a group from its leader.
	Snapshot = replicas.Snapshot
	// BackupPart is the decrypted snapshot of a group in a backup file.
	BackupPart = local.BackupPart
	// Restore names the backup files from which a node makes a cluster.
	Restore = local.Restore
	// RestoreNeeds says what the node with the backup needs before it loads more shards.
	RestoreNeeds = reconcile.RestoreNeeds
)

// OpenSnapshot takes a snapshot of a group with every write that was acknowledged before. When it returns,
// this node's view is at least as new as the snapshot. The caller must close it.
func (c *Cluster) OpenSnapshot(ctx context.Context, g directory.GroupID) (*Snapshot, error) {
	return c.replicas.Transfers.Open(ctx, g)
}

// Activity returns, by [directory.GroupID], the log index that this node's replica has applied and that of its last change. For a
// group without a current replica here, Changed is the largest index, so every backup seems to lack a change.
func (c *Cluster) Activity() []state.Activity {
	all := make([]state.Activity, 1+len(c.Directory().Shards))
	c.groups.MembersMu.RLock()
	defer c.groups.MembersMu.RUnlock()
	for i := range all {
		all[i].Changed = math.MaxUint64
		g := c.groups.Group(directory.GroupID(i))
		if g == nil || !g.FollowsLeader() {
			continue
		}
		switch m := g.Member(); {
		case m == nil:
		case c.groups.IsReadReplica(g, m) && m.Lease.Until() <= c.local.Uptime(): // it may be far behind
		case g.ID == directory.DirectoryGroup:
			all[i] = state.Activity{Applied: m.Replica.AppliedIndex(), Changed: m.DirState.Changed()}
		default:
			if machine, ok := m.Machine.(interface{ Activity() state.Activity }); ok {
				all[i] = machine.Activity()
			}
		}
	}
	return all
}

// ChangedSince reports whether a backup with those [directory.Backup.Indexes] may lack a change.
func (c *Cluster) ChangedSince(indexes []uint64) bool {
	for i, a := range c.Activity() {
		if i >= len(indexes) || a.Changed > indexes[i] {
			return true
		}
	}
	return false
}

// AnnounceUndo tells all nodes that a revert or a cancellation has ended, so that timed backups need not wait for their interval.
// It uses a command that changes nothing. If it fails, the backup only comes at its usual time.
func (c *Cluster) AnnounceUndo(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second) // an interrupted undo may have changed people too
	defer cancel()
	_ = c.Order(ctx, &directory.Command{SetFlags: &directory.SetFlags{}})
}

// UndoneSince reports whether an undo was announced after a backup with those [directory.Backup.Indexes] began.
func (c *Cluster) UndoneSince(indexes []uint64) bool {
	m := c.groups.Dir.Member()
	return m != nil && len(indexes) > 0 && m.DirState.Undone() > indexes[directory.DirectoryGroup]
}

// UrgentIndex returns [directory.Machine.Urgent], or 0 if this node has no replica of the directory.
func (c *Cluster) UrgentIndex() uint64 {
	if m := c.groups.Dir.Member(); m != nil {
		return m.DirState.Urgent()
	}
	return 0
}

// Erasure returns the ledger's entry for the erasure of a whole subject.
func (c *Cluster) Erasure(shard cloakroom.ShardID, subject cloakroom.RecordToken) (directory.Erasure, bool) {
	if m := c.groups.Dir.Member(); m != nil {
		return m.DirState.Erased(shard, subject)
	}
	return directory.Erasure{}, false
}

// Erasures yields the rows of the ledger, with every erasure that was confirmed before the call.
func (c *Cluster) Erasures(ctx context.Context) (iter.Seq[directory.Erasure], error) {
	// New ledger rows do not raise the view's epoch, so there is no epoch to wait for. NextSealing does raise it, and Order waits
	// for that epoch. The local replica then has every earlier row too.
	if err := c.Order(ctx, &directory.Command{NextSealing: &directory.NextSealing{}}); err != nil {
		return nil, err
	}
	epoch, m := c.Directory().Epoch, c.groups.Dir.Member()
	if m == nil || m.DirState.Load().Epoch < epoch {
		return nil, cloakroom.ErrDirectoryStale
	}
	return m.DirState.Erasures(), nil
}

// RestoreNeeds returns what keeps this node from loading the next shard of a restore. The node must have a folder.
func (c *Cluster) RestoreNeeds() RestoreNeeds { return c.reconciler.RestoreNeeds() }

package cluster

import (
	"context"
	"time"

	"cloakroom"
	"cloakroom/cluster/internal/bootstrap"
	"cloakroom/cluster/internal/replicas"
)

type (
	// Recovery is an operator's order to continue from the remaining copies.
	Recovery = bootstrap.Order
	// Plan describes what a recovery would do.
	Plan = bootstrap.Plan
	// Finding describes the remaining copies of a shard that cannot continue by itself.
	Finding = bootstrap.Finding
	// Copies are the newest copies of all groups on one machine.
	Copies = bootstrap.Copies
	// Loss describes the subjects that a shard has lost, or would lose.
	Loss = bootstrap.Loss
	// OldFolders says which nodes run on old copies of their folders.
	OldFolders = bootstrap.OldFolders
)

var (
	// ErrRemoved means that the node is no longer a member of the cluster.
	ErrRemoved = bootstrap.ErrRemoved
	// ErrDamaged means that this node's log of the directory cannot be trusted, and that no other node
	// is known to have one.
	ErrDamaged = replicas.ErrDamaged
)

// PlanRecovery finds the remaining copies, and changes nothing. It fails if a node in order.Gone
// answers, or if a node that is not in order.Gone does not.
func (c *Cluster) PlanRecovery(ctx context.Context, order Recovery) (*Plan, error) {
	return c.bootstrap.Recoverer.Plan(ctx, order)
}

// ReadCopies finds a copy of every group on this machine, without a Cluster. It calls no other node and changes no file. It uses
// only the fields of cfg that are needed to read and decrypt.
func ReadCopies(ctx context.Context, cfg Config, order Recovery) (*Copies, error) {
	return bootstrap.ReadCopies(ctx, cfg, order)
}

// LeasesLeft returns how much longer the nodes that a plan treats as gone may answer under a lease,
// if they are only cut off.
func (c *Cluster) LeasesLeft(p *Plan) (left time.Duration) {
	return c.bootstrap.Recoverer.LeasesLeft(p)
}

// Recover carries out a plan. It waits until the leases of the gone nodes have expired, plans again,
// and fails if the result differs. It returns when each shard that has a copy is about to restart.
func (c *Cluster) Recover(ctx context.Context, said *Plan) error {
	return c.bootstrap.Recoverer.Recover(ctx, said)
}

// LostHere reports whether every shard had replicas only in the memory of an earlier incarnation of this node.
func (c *Cluster) LostHere() bool { return c.bootstrap.Recoverer.LostHere() }

// LostShards lists the shards that were only in memory, and of which no node has a copy any more.
func (c *Cluster) LostShards(ctx context.Context) []cloakroom.ShardID {
	return c.bootstrap.Recoverer.LostShards(ctx)
}

// CopiesWithoutVote lists the shards whose only copies are running replicas that had no vote yet.
func (c *Cluster) CopiesWithoutVote(ctx context.Context) []cloakroom.ShardID {
	return c.bootstrap.Recoverer.CopiesWithoutVote(ctx)
}

// HasStrandedShards reports whether a shard in memory has lost its majority for good, and is due for
// [Cluster.ContinueFromCopies]. Call it regularly, because the wait for the shard's leases begins with the first call
// that finds it so.
func (c *Cluster) HasStrandedShards(ctx context.Context) bool {
	return c.bootstrap.Recoverer.HasStrandedShards(ctx)
}

// Saved describes the newest backup, for a comparison with the copies in memory.
type Saved = bootstrap.Saved

// ContinueFromCopies restarts each stranded shard from its newest copy, unless the backup is newer. saved is nil if
// the backups cannot be read. It reports whether a shard is left for [Cluster.ReloadLostShards].
func (c *Cluster) ContinueFromCopies(ctx context.Context, saved *Saved) (needsBackup bool, err error) {
	return c.bootstrap.Recoverer.ContinueFromCopies(ctx, saved)
}

// Reload describes the backup from which lost shards restart.
type Reload = bootstrap.Reload

// ReloadLostShards restarts the [Cluster.LostShards] on this node from a backup, to which the directory's erasures are applied.
// Unless [directory.View.LoadsBackups] holds, it needs Config.MayReload and [Cluster.LostHere], and comes before [Cluster.Start].
func (c *Cluster) ReloadLostShards(ctx context.Context, from Reload) error {
	return c.bootstrap.Recoverer.Reload(ctx, from)
}

// RestartLostShards restarts the shards that wait for a backup empty, because there is none.
func (c *Cluster) RestartLostShards(ctx context.Context) error {
	return c.bootstrap.Recoverer.RestartEmpty(ctx)
}

// Losses lists the shards that wait for an operator, as far as this node can tell without
// asking others.
func (c *Cluster) Losses() (losses []Loss) { return c.bootstrap.Recoverer.Losses() }

// AcceptLoss lets shards report their lost subjects as missing. A shard without any copy restarts
// empty. If shards is empty, it covers every shard with a loss. Unless forGood is set, it only
// returns the losses that it would accept.
func (c *Cluster) AcceptLoss(ctx context.Context, shards []cloakroom.ShardID, forGood bool) ([]Loss, error) {
	return c.bootstrap.Recoverer.AcceptLoss(ctx, shards, forGood)
}

// Refounded counts the shards that this node, as the directory's leader, has restarted empty because
// all their copies were lost.
func (c *Cluster) Refounded() uint64 { return c.bootstrap.Recoverer.Refounded() }

// OldFolders returns the old copies that keep this node from serving, or nil.
func (c *Cluster) OldFolders() *OldFolders { return c.bootstrap.Comparer.OldFolders() }

// NoteOldFolder records that a sealed node was refused the keys because its boot number shows an old copy of
// its folder. A sealed node cannot compare folders itself. Only [Cluster.OldFolders] reports the record.
func (c *Cluster) NoteOldFolder(who Peer) { c.bootstrap.Comparer.NoteOldFolder(who) }

// LacksDirectory reports whether this node has started without a log of the directory, and has
// not got one since.
func (c *Cluster) LacksDirectory() bool { return c.bootstrap.Joiner.LacksDirectory() }

// Removed reports whether this node was removed from the cluster, as far as it
// knows.
func (c *Cluster) Removed() bool { return c.bootstrap.Joiner.Removed() }

// Superseded reports whether this node has met a node from a newer recovery.
func (c *Cluster) Superseded() bool { return c.local.Superseded() }

// ErrSuperseded says that the cluster was recovered without this node.
var ErrSuperseded error = supersededError{}

// supersededError wraps [cloakroom.ErrDenied] but leaves out its message, which is about a caller's grant and would mislead.
type supersededError struct{}

func (supersededError) Unwrap() error { return cloakroom.ErrDenied }

func (supersededError) Error() string {
	return "the cluster was recovered without this node. Its folder stays as it is, and may hold what the recovery lacks"
}

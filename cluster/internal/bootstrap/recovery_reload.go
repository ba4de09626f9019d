package bootstrap

import (
	"context"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/replicas"
)

// LostHere reports whether every shard had replicas only in the memory of an earlier incarnation of this node.
func (rc *Recoverer) LostHere() bool {
	view := rc.local.Directory()
	mayExist := func(r directory.ReplicaInfo) bool {
		return r.Node != rc.local.Name || r.Durable || view.LogSurvives(&r)
	}
	return !slices.ContainsFunc(view.Shards, func(s directory.ShardInfo) bool {
		return slices.ContainsFunc(s.Replicas, mayExist) || slices.ContainsFunc(s.ReadReplicas, mayExist)
	})
}

// LostShards lists the shards of which no node has a copy, and for which none can answer any more.
func (rc *Recoverer) LostShards(ctx context.Context) []cloakroom.ShardID {
	return rc.lostShards(ctx, rc.local.Directory())
}

func (rc *Recoverer) lostShards(ctx context.Context, view *directory.View) (lost []cloakroom.ShardID) {
	lost = rc.strandedWithoutCopy(ctx, view)
	ctx, cancel := context.WithTimeout(ctx, local.ProbeTimeout)
	defer cancel()
	for i := range view.Shards {
		s := &view.Shards[i]
		if slices.Contains(lost, s.ID) {
			continue
		}
		if isLostInMemory(view, s) && rc.removedLeaseLeft(view, s) <= 0 && !rc.mayHaveCopy(ctx, view, directory.ShardGroup(s.ID)) {
			lost = append(lost, s.ID)
		}
	}
	return lost
}

// CopiesWithoutVote lists the shards whose only copies are running replicas that had no vote yet.
// They are not among the [Recoverer.LostShards], because such a copy may be newer than any backup.
func (rc *Recoverer) CopiesWithoutVote(ctx context.Context) (shards []cloakroom.ShardID) {
	ctx, cancel := context.WithTimeout(ctx, local.ProbeTimeout)
	defer cancel()
	view := rc.local.Directory()
	for _, s := range view.Shards {
		g := directory.ShardGroup(s.ID)
		hasData := func(r directory.ReplicaInfo) bool {
			if !view.LogSurvives(&r) {
				return false
			}
			reply, err := rc.progressOf(ctx, view, g, &r)
			return err == nil && (reply.Voter || reply.Applied > 0)
		}
		if view.Lost(g) && slices.ContainsFunc(s.Replicas, hasData) {
			shards = append(shards, s.ID)
		}
	}
	return shards
}

// isLostInMemory reports whether all voters of s were in memory and have ended, and no read replica has the shard.
func isLostInMemory(view *directory.View, s *directory.ShardInfo) bool {
	readOnly := func(r directory.ReplicaInfo) bool { return r.State == directory.ReadOnly }
	return s.OnlyInMemory() && !slices.ContainsFunc(s.ReadReplicas, readOnly) && view.Lost(directory.ShardGroup(s.ID))
}

// Reload describes the backup from which lost shards restart.
type Reload struct {
	File     string
	Began    int64    // in Unix milliseconds; the backup has every earlier write
	Complete bool     // it has every write
	Indexes  []uint64 // by shard, the log index up to which it has every entry
}

// Reload restarts the [Recoverer.LostShards] from a backup, on this node, and also the stranded shards whose copies
// are older. Each gets a loss, unless the backup is complete, or the records of an orderly stop show that it has all
// writes of that shard.
func (rc *Recoverer) Reload(ctx context.Context, from Reload) error {
	view := rc.local.Directory() // the directory refuses to restart a shard that has changed since this view
	lost := rc.lostShards(ctx, view)
	p := &Plan{dirState: rc.groups.DirState()}
	if err := rc.planRestore(p, from.File, 0); err != nil {
		return err
	}
	for _, f := range rc.strandedShards(ctx, view) {
		if replicas.Newer(&p.Shards[f.Shard].Copy, &f.Copy) {
			lost = append(lost, f.Shard)
		}
	}
	p.Shards = slices.DeleteFunc(p.Shards, func(f Finding) bool { return !slices.Contains(lost, f.Shard) })
	ends := rc.stops.collect(ctx, view)
	return rc.reviveAll(p, view, func(cmd *directory.Command) error {
		r := cmd.ReviveGroup
		shard, _ := r.Group.Shard()
		rc.setPeriod(r.Loss, &view.Shards[shard], from.Began)
		if from.Complete || backupHasAll(view, &view.Shards[shard], ends, from.Indexes[shard]) {
			r.Loss = nil // an earlier loss stays
		}
		return rc.dirClient.OrderWithTimeout(ctx, cmd)
	})
}

// setPeriod records that a shard may lack the writes from a time until now, and those of its earlier loss.
func (rc *Recoverer) setPeriod(loss *directory.Loss, s *directory.ShardInfo, from int64) {
	if s.Loss != nil {
		from = min(from, s.Loss.From)
	}
	loss.From = from
	loss.Until = rc.local.Config.Clock.Now().UnixMilli()
}

package bootstrap

import (
	"context"
	"slices"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/replicas"
	"cloakroom/cluster/wire"
	"cloakroom/snapshot"
)

// A shard in memory is stranded if most of its voters have restarted or were removed, while a node may still have a
// copy. Their logs never return, so it continues in a new generation without an operator. RECOVERY.md has the rules.

// strandedLeases is how many lease lengths a shard must stay stranded. By then its read leases have ended, and so has
// an election.
const strandedLeases = 2

// strandedClock records since when each shard has been stranded. It is safe for concurrent use.
type strandedClock struct {
	mu     sync.Mutex
	shards [cloakroom.MaxShards]struct {
		changed uint64        // the epoch of the shard's last change; 0 if it is not stranded
		since   time.Duration // uptime
	}
}

// observe returns how long s has been stranded with the same replicas.
func (c *strandedClock) observe(s *directory.ShardInfo, stranded bool, now time.Duration) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	seen := &c.shards[s.ID]
	if !stranded {
		seen.changed = 0
		return 0
	}
	if seen.changed != s.Changed {
		seen.changed = s.Changed
		seen.since = now
	}
	return now - seen.since
}

// HasStrandedShards reports whether a stranded shard is due for [Recoverer.ContinueFromCopies].
func (rc *Recoverer) HasStrandedShards(ctx context.Context) bool {
	return len(rc.strandedShards(ctx, rc.local.Directory())) > 0
}

// strandedShards returns the newest copy of each stranded shard whose leases have ended.
func (rc *Recoverer) strandedShards(ctx context.Context, view *directory.View) (found []Finding) {
	ctx, cancel := context.WithTimeout(ctx, local.ProbeTimeout) // for all shards together
	defer cancel()
	for i := range view.Shards {
		s := &view.Shards[i]
		age := rc.stranded.observe(s, rc.isStranded(view, s), rc.local.Uptime())
		if age < rc.strandedWait(view, s) || rc.removedLeaseLeft(view, s) > 0 {
			continue
		}
		if f, ok := rc.surveyStranded(ctx, view, s); ok {
			found = append(found, f)
		}
	}
	return found
}

// strandedWait returns how long s must have been stranded before it restarts.
func (rc *Recoverer) strandedWait(view *directory.View, s *directory.ShardInfo) time.Duration {
	leases := strandedLeases * rc.local.LeaseLength()
	if all, living := votesOf(view, s); len(living) > all/2 {
		return leases + 3*stuckTicks*local.TickInterval // recoverStuckRemovals comes first, because it loses nothing
	}
	return leases
}

// strandedWithoutCopy lists the stranded shards whose remaining replicas have turned out to be empty.
func (rc *Recoverer) strandedWithoutCopy(ctx context.Context, view *directory.View) (shards []cloakroom.ShardID) {
	for _, f := range rc.strandedShards(ctx, view) {
		if f.Copy.Replica == "" && len(f.Faults) == 0 {
			shards = append(shards, f.Shard)
		}
	}
	return shards
}

// isStranded reports whether s looks stranded, without asking another node.
func (rc *Recoverer) isStranded(view *directory.View, s *directory.ShardInfo) bool {
	all, living := votesOf(view, s)
	return s.OnlyInMemory() && len(living) < all && len(holdersOf(view, s)) > 0 && rc.CannotElect(view, s)
}

// holdersOf names the nodes that have had a replica of s since their last start.
func holdersOf(view *directory.View, s *directory.ShardInfo) (nodes []string) {
	for r := range s.All() {
		if view.LogSurvives(r) && !slices.Contains(nodes, r.Node) {
			nodes = append(nodes, r.Node)
		}
	}
	return nodes
}

// surveyStranded finds the newest copy of s. ok is false unless every node that may have one has answered, and too few
// of them vote to elect a leader. A silent node may be on the other side of a partition, and have later writes.
func (rc *Recoverer) surveyStranded(
	ctx context.Context, view *directory.View, s *directory.ShardInfo,
) (f Finding, ok bool) {
	holders := holdersOf(view, s)
	for _, name := range holders {
		if node, _ := view.Node(name); name != rc.local.Name && !rc.net.Tracker.IsAlive(&node) {
			return f, false
		}
	}
	f, err := rc.survey(ctx, s.ID, holders, rc.groups.DirState())
	if err != nil || !f.lacksMajority(view) {
		return f, false
	}
	if f.Copy.Generation != s.Generation {
		f.Copy = wire.CopyReply{} // its node is about to drop it
	}
	f.Had = subjectsBeforeLoss(rc.groups.DirState(), s)
	// The directory may list former voters that Raft no longer counts. More votes than this are a majority even during
	// a move.
	return f, f.votes <= int(view.Settings.Replication)/2+1
}

// Saved describes the newest backup, for a comparison with the copies in memory.
type Saved struct {
	Began  int64             // in Unix milliseconds; the backup has every earlier write
	Shards []snapshot.Origin // by shard; empty if there is no backup
}

// hasNewer reports whether the backup has writes that the copy of f lacks.
func (b *Saved) hasNewer(f *Finding) bool {
	if int(f.Shard) >= len(b.Shards) {
		return false
	}
	at := b.Shards[f.Shard]
	part := wire.CopyReply{Replica: replicas.BackupFile, Generation: at.Generation, Term: at.Term, Index: at.Index}
	return replicas.Newer(&part, &f.Copy)
}

// isBehindRecord reports whether the backup that the loader has last reported may have writes that the copy of f lacks.
func isBehindRecord(view *directory.View, f *Finding) bool {
	if !view.LoadsBackups() || view.Loader.Backup == nil {
		return false
	}
	if len(view.Loader.Backup.Indexes) == 0 {
		return f.votes == 0 // only a voter is known to have caught up
	}
	return f.Copy.Index < view.Loader.Backup.Index(directory.ShardGroup(f.Shard))
}

// ContinueFromCopies restarts each stranded shard from its newest copy, unless the backup is newer. saved is nil if
// the backups cannot be read; the directory's record of them counts then. It reports whether a shard is left for
// [Recoverer.Reload].
func (rc *Recoverer) ContinueFromCopies(ctx context.Context, saved *Saved) (needsBackup bool, err error) {
	view := rc.local.Directory() // the directory refuses to restart a shard that has changed since this view
	for _, f := range rc.strandedShards(ctx, view) {
		from := f.Copy.Time // the shard has ordered every missing write after the last one of the copy
		behind := isBehindRecord(view, &f)
		if saved != nil {
			from = max(from, saved.Began)
			behind = saved.hasNewer(&f)
		}
		if behind || f.Copy.Replica == "" {
			needsBackup = true
			continue
		}
		if err := rc.continueFromCopy(ctx, view, &f, from); err != nil {
			return needsBackup, err
		}
	}
	return needsBackup, nil
}

// continueFromCopy restarts a shard from the copy of f, which may lack the writes from a time on.
func (rc *Recoverer) continueFromCopy(ctx context.Context, view *directory.View, f *Finding, from int64) error {
	loss := &directory.Loss{Had: f.Had, Kept: int(f.Copy.Subjects)}
	rc.setPeriod(loss, &view.Shards[f.Shard], from)
	loss.From = min(loss.From, loss.Until) // the shard's time is that of another node
	if err := rc.revive(ctx, view, f, loss); err != nil {
		return err
	}
	rc.local.Logger.Warn("a shard has lost most of its replicas, and continues from the newest one",
		"shard", f.Shard, "node", f.Node)
	if rc.local.Config.Refounded != nil {
		rc.local.Config.Refounded(f.Shard, f.Copy.Generation+1)
	}
	return nil
}

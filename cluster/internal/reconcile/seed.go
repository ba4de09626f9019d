package reconcile

import (
	"context"
	"fmt"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/replicas"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wal"
)

// seeding is this node's progress in creating the first state of a shard's new generation.
type seeding struct {
	copy     *replicas.Copy // the copy that becomes the first state
	seededID string         // the replica whose first state is on disk
	index    uint64         // the log index of that state
	retryAt  int64          // the tick of the next try
}

// closeCopy frees the copy's memory.
func (s *seeding) closeCopy() {
	if s.copy != nil {
		s.copy.Close() // whatever it has written is on disk already
		s.copy = nil
	}
}

// seedOf returns the source of a shard's first state, or nil if the shard already has its state.
func seedOf(view *directory.View, g directory.GroupID) *directory.Seed {
	if shard, ok := g.Shard(); ok {
		return view.Shards[shard].Seed
	}
	return nil
}

// syncGeneration moves the group to the generation in view, and stops the replica of an earlier
// one. If that replica is in memory and is the new generation's seed, its state is kept.
func (gr *groupReconciler) syncGeneration(view *directory.View) {
	info, ok := view.Group(gr.g.ID)
	if !ok || info.Generation <= gr.g.Generation.Load() {
		return
	}
	gr.closePaused()
	gr.seeding.closeCopy()
	gr.seeding, gr.listedID, gr.toRestart = seeding{}, "", replica.Identity{}
	if m, seed := gr.g.Member(), seedOf(view, gr.g.ID); m != nil && m.Store == nil && seed != nil && seed.Copy == m.Self.ID {
		if err := m.Replica.Salvage(); err != nil {
			gr.groups.LogFailure(gr.g, "the copy in memory cannot be used", err)
		} else {
			gr.seeding.copy, m.State = replicas.CopyOf(m), nil
		}
	}
	gr.groups.StopMember(gr.g)
	gr.g.LogLost.Store(false)
	gr.g.Generation.Store(info.Generation)
}

// seedRetryTicks is the pause between two attempts to create the first state.
const seedRetryTicks = 5

// seedShard creates the first state of a shard whose only voter is on this node. A replica in
// memory starts immediately. One on disk starts once the directory has recorded that it is seeded.
func (gr *groupReconciler) seedShard(ctx context.Context, view *directory.View, want *directory.ReplicaInfo) time.Duration {
	if gr.seeding.seededID == want.ID {
		return gr.reportSeeded(ctx, want.ID)
	}
	if gr.local.Ticks() < gr.seeding.retryAt {
		return onNextEvent
	}
	if gr.groups.DirState().Load().Epoch < view.Epoch {
		return onNextEvent // a new directory replica publishes its view before SetMember is called for it
	}
	shard, _ := gr.g.ID.Shard()
	restores := view.Restoring() && view.Shards[shard].InBackup() && gr.local.Config.Disk != nil
	if restores && gr.seeding.copy == nil && !gr.mayLoad(view, shard) {
		return onNextEvent
	}
	index, err := gr.prepareSeed(view)
	if restores {
		gr.noteLoad(shard, gr.seeding.copy != nil, err)
	}
	if err == nil {
		err = gr.installSeed(replica.Identity{ID: want.ID, Addr: want.Address}, want.Durable, index)
	}
	if err != nil {
		gr.seeding.retryAt = gr.local.Ticks() + seedRetryTicks
		gr.g.LogLost.Store(gr.seeding.copy == nil)
		gr.groups.LogFailure(gr.g, "cannot restart a shard from the copy on this node yet", err)
		return onNextEvent
	}
	return immediately
}

// prepareSeed loads the copy and removes the erased subjects from it. It returns the log index of
// the resulting state.
func (gr *groupReconciler) prepareSeed(view *directory.View) (index uint64, err error) {
	dir := gr.groups.Dir.Member()
	if dir == nil || dir.DirState.Load().Epoch < view.Epoch {
		return 0, fmt.Errorf("the ledger here is not up to date: %w", cloakroom.ErrStarting)
	}
	switch seed := seedOf(view, gr.g.ID); {
	case gr.seeding.copy != nil:
	case seed == nil || seed.Copy == "":
		gr.seeding.copy, err = gr.replicas.EmptyCopy(gr.g.ID)
	case gr.local.Config.Disk == nil:
		err = wal.ErrNone
	case seed.Copy == replicas.BackupFile:
		gr.seeding.copy, err = gr.replicas.ReadBackup(gr.g.ID, seed.Backup)
	default:
		folder, _ := gr.replicas.FindLog(seed.Backup, seed.Copy)
		gr.seeding.copy, err = gr.replicas.ReadCopy(gr.g.ID, folder)
	}
	if err != nil {
		return 0, err
	}
	p := gr.seeding.copy
	shard, _ := gr.g.ID.Shard()
	if err := gr.replicas.ApplyErasures(p, shard, dir.DirState); err != nil {
		return 0, fmt.Errorf("apply the ledger: %w", err)
	}
	return p.Advance(gr.g.Generation.Load(), view.Schema.Epoch, gr.local.Config.Clock.Now()), nil
}

// installSeed makes the prepared copy the state of the new replica self.
func (gr *groupReconciler) installSeed(self replica.Identity, durable bool, index uint64) error {
	g, p := gr.g, gr.seeding.copy
	if !durable {
		m, err := gr.replicas.StartSeeded(g, self, p, index)
		if err != nil {
			return err
		}
		gr.seeding.copy, gr.startedAt = nil, gr.local.Ticks()
		gr.groups.SetMember(g, m)
		return nil
	}
	if err := gr.replicas.WriteSeed(g, self, p, index); err != nil {
		return err
	}
	gr.seeding.seededID, gr.seeding.index = self.ID, index
	return nil
}

// startMember starts a replica. If installSeed has just written its first state, it uses the copy instead of loading that again.
func (gr *groupReconciler) startMember(self replica.Identity) (*groups.Member, error) {
	if gr.seeding.copy == nil || gr.seeding.seededID != self.ID {
		return gr.replicas.StartMember(gr.g, self, false)
	}
	m, err := gr.replicas.StartSeeded(gr.g, self, gr.seeding.copy, gr.seeding.index)
	if err == nil {
		gr.seeding.copy = nil
	}
	gr.seeding.closeCopy() // the next try loads the file
	return m, err
}

// reportSeeded tells the directory that the first state exists.
func (gr *groupReconciler) reportSeeded(ctx context.Context, id string) time.Duration {
	if err := gr.dirClient.OrderWithTimeout(ctx, &directory.Command{Seeded: &directory.Seeded{Group: gr.g.ID, ID: id, Incarnation: gr.local.Incarnation}}); err != nil {
		gr.groups.LogFailure(gr.g, "the first state of a shard is not registered", err)
		return onNextEvent
	}
	return immediately
}

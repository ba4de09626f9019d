package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wal"
)

// seeding is this node's progress in creating the first state of a shard's new generation.
type seeding struct {
	copy     *shardCopy // the copy that becomes the first state
	seededID string     // the replica whose first state is on disk
	retryAt  int64      // the tick of the next try
}

// closeCopy frees the copy's memory.
func (s *seeding) closeCopy() {
	if s.copy != nil {
		s.copy.Close() //nolint:errcheck // it only frees memory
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
	info, ok := view.Group(gr.g.id)
	if !ok || info.Generation <= gr.g.generation.Load() {
		return
	}
	gr.closePaused()
	gr.seeding.closeCopy()
	gr.seeding, gr.listedID, gr.toRestart = seeding{}, "", replica.Identity{}
	if m, seed := gr.g.member.Load(), seedOf(view, gr.g.id); m != nil && m.store == nil && seed != nil && seed.Copy == m.self.ID {
		if err := m.replica.Salvage(); err != nil {
			gr.logFailure(gr.g, "the copy in memory cannot be used", err)
		} else {
			gr.seeding.copy, m.state = copyOf(m), nil
		}
	}
	gr.stopMember(gr.g)
	gr.g.logLost.Store(false)
	gr.g.generation.Store(info.Generation)
}

// seedRetryTicks is the pause between two attempts to create the first state.
const seedRetryTicks = 5

// seedShard creates the first state of a shard whose only voter is on this node. A replica in
// memory starts immediately. One on disk starts once the directory has recorded that it is seeded.
func (gr *groupReconciler) seedShard(ctx context.Context, view *directory.View, want *directory.ReplicaInfo) time.Duration {
	if gr.seeding.seededID == want.ID {
		return gr.reportSeeded(ctx, want.ID)
	}
	if gr.tickCount.Load() < gr.seeding.retryAt {
		return onNextEvent
	}
	if gr.dirState().Load().Epoch < view.Epoch {
		return onNextEvent // a new directory replica publishes its view before setMember is called for it
	}
	index, err := gr.prepareSeed(view)
	if err == nil {
		err = gr.installSeed(replica.Identity{ID: want.ID, Addr: want.Address}, want.Durable, index)
	}
	if err != nil {
		gr.seeding.retryAt = gr.tickCount.Load() + seedRetryTicks
		gr.g.logLost.Store(gr.seeding.copy == nil)
		gr.logFailure(gr.g, "cannot restart a shard from the copy on this node yet", err)
		return onNextEvent
	}
	return immediately
}

// prepareSeed loads the copy and removes the erased subjects from it. It returns the log index of
// the resulting state.
func (gr *groupReconciler) prepareSeed(view *directory.View) (index uint64, err error) {
	dir := gr.dir.member.Load()
	if dir == nil || dir.dirState.Load().Epoch < view.Epoch {
		return 0, fmt.Errorf("the ledger here is not up to date: %w", cloakroom.ErrStarting)
	}
	switch seed := seedOf(view, gr.g.id); {
	case gr.seeding.copy != nil:
	case seed == nil || seed.Copy == "":
		gr.seeding.copy, err = gr.replicas.emptyCopy(gr.g.id)
	case gr.cfg.Disk == nil:
		err = wal.ErrNone
	default:
		gr.seeding.copy, err = gr.replicas.readCopy(gr.g.id, filepath.Join(cmp.Or(seed.Backup, gr.cfg.Disk.Shards), seed.Copy))
	}
	if err != nil {
		return 0, err
	}
	p := gr.seeding.copy
	shard, _ := gr.g.id.Shard()
	if err := gr.replicas.applyErasures(p, shard, dir.dirState); err != nil {
		return 0, fmt.Errorf("apply the ledger: %w", err)
	}
	// Indexes must grow from one generation to the next, even if the copy is old, because the
	// readers of a shard's changes use them as their position.
	index = max(p.last.Index+1, uint64(gr.g.generation.Load()-1)<<32)
	p.Rebase(index, view.Schema.Epoch, uint64(gr.cfg.Clock.Now().UnixMilli()))
	return index, nil
}

// installSeed makes the prepared copy the state of the new replica self.
func (gr *groupReconciler) installSeed(self replica.Identity, durable bool, index uint64) error {
	g, p := gr.g, gr.seeding.copy
	if !durable {
		m, err := gr.replicas.startSeeded(g, self, p.seedableMachine, index)
		if err != nil {
			return err
		}
		gr.seeding.copy, gr.startedAt = nil, gr.tickCount.Load()
		gr.setMember(g, m)
		return nil
	}
	if err := wal.Remove(gr.cfg.Disk.FS, gr.cfg.Disk.folderOf(g.id, self.ID)); err != nil { // left by an earlier attempt
		return err
	}
	store, err := gr.replicas.openStore(g, self)
	if err != nil {
		return err
	}
	conf := gr.replicas.replicaConfig(g, self, &sealedMachine{Machine: p})
	conf.Store, conf.Seed = store, index
	if err := errors.Join(replica.WriteSeed(conf), store.Close()); err != nil {
		return err
	}
	gr.seeding.closeCopy()
	gr.seeding.seededID = self.ID
	return nil
}

// reportSeeded tells the directory that the first state exists.
func (gr *groupReconciler) reportSeeded(ctx context.Context, id string) time.Duration {
	if err := gr.dirClient.orderWithTimeout(ctx, &directory.Command{Seeded: &directory.Seeded{Group: gr.g.id, ID: id, Incarnation: gr.life}}); err != nil {
		gr.logFailure(gr.g, "the first state of a shard is not registered", err)
		return onNextEvent
	}
	return immediately
}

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

// sowing is how far this node is with the first state of a new generation.
type seeding struct {
	copy     *shardCopy // what it goes on from
	seededID string     // the replica whose first state is on disk
	retryAt  int64      // the tick of the next try
}

// drop gives back the copy's memory.
func (s *seeding) closeCopy() {
	if s.copy != nil {
		s.copy.Close() //nolint:errcheck // it only frees memory
		s.copy = nil
	}
}

// seedOf returns from what a shard has yet to get its state, nil if it has one.
func seedOf(view *directory.View, g directory.GroupID) *directory.Seed {
	if shard, ok := g.Shard(); ok {
		return view.Shards[shard].Seed
	}
	return nil
}

// begun brings a group into its newest generation. What this node has of one that is over
// ends; its memory stays if the new one goes on from it.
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

// seedRetryTicks is how many ticks lie between two tries to make a first state.
const seedRetryTicks = 5

// sow makes the first state of a shard whose one voter is to be here. A replica in memory
// starts on it immediately; one on disk when the directory has heard that it is there.
func (gr *groupReconciler) seedShard(ctx context.Context, view *directory.View, want *directory.ReplicaInfo) time.Duration {
	if gr.seeding.seededID == want.ID {
		return gr.reportSeeded(ctx, want.ID)
	}
	if gr.tickCount.Load() < gr.seeding.retryAt {
		return onNextEvent
	}
	if gr.dirState().Load().Epoch < view.Epoch {
		return onNextEvent // a new replica of the directory shows its view before it has its seat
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

// prepare gets the copy, takes out the erased subjects, and returns the index at which it
// stands.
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
	// Indexes grow from generation to generation, also where a copy is old: those who follow
	// the changes of a shard count by them.
	index = max(p.last.Index+1, uint64(gr.g.generation.Load()-1)<<32)
	p.Rebase(index, view.Schema.Epoch, uint64(gr.cfg.Clock.Now().UnixMilli()))
	return index, nil
}

// plant gives the prepared copy to a new replica.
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
	if err := wal.Remove(gr.cfg.Disk.FS, gr.cfg.Disk.folderOf(g.id, self.ID)); err != nil { // of a try before
		return err
	}
	store, err := gr.replicas.openStore(g, self)
	if err != nil {
		return err
	}
	conf := gr.replicas.replicaConfig(g, self, &sealedMachine{Machine: p})
	conf.Store, conf.Seed = store, index
	if err := errors.Join(replica.Sow(conf), store.Close()); err != nil {
		return err
	}
	gr.seeding.closeCopy()
	gr.seeding.seededID = self.ID
	return nil
}

// sown tells the directory that the first state is there.
func (gr *groupReconciler) reportSeeded(ctx context.Context, id string) time.Duration {
	if err := gr.dirClient.orderWithTimeout(ctx, &directory.Command{Seeded: &directory.Seeded{Group: gr.g.id, ID: id, Life: gr.life}}); err != nil {
		gr.logFailure(gr.g, "the first state of a shard is not registered", err)
		return onNextEvent
	}
	return immediately
}

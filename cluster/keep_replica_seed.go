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
type sowing struct {
	copy *shardCopy // what it goes on from
	sown string     // the replica whose first state is on disk
	next int64      // the tick of the next try
}

// drop gives back the copy's memory.
func (s *sowing) drop() {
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
func (k *keeping) begun(view *directory.View) {
	info, there := view.Group(k.g.id)
	if !there || info.Generation <= k.g.generation.Load() {
		return
	}
	k.forget()
	k.sowing.drop()
	k.sowing, k.known, k.again = sowing{}, "", replica.Identity{}
	if m, seed := k.g.member.Load(), seedOf(view, k.g.id); m != nil && m.store == nil && seed != nil && seed.Copy == m.self.ID {
		if err := m.replica.Salvage(); err != nil {
			k.trouble(k.g, "the copy in memory cannot be used", err)
		} else {
			k.sowing.copy, m.state = copyOf(m), nil
		}
	}
	k.retire(k.g)
	k.g.lost.Store(false)
	k.g.generation.Store(info.Generation)
}

// sowPause is how many ticks lie between two tries to make a first state.
const sowPause = 5

// sow makes the first state of a shard whose one voter is to be here. A replica in memory
// starts on it immediately; one on disk when the directory has heard that it is there.
func (k *keeping) sow(ctx context.Context, view *directory.View, want *directory.ReplicaInfo) time.Duration {
	if k.sowing.sown == want.ID {
		return k.sown(ctx, want.ID)
	}
	if k.ticked.Load() < k.sowing.next {
		return whenever
	}
	if k.ledger().Load().Epoch < view.Epoch {
		return whenever // a new replica of the directory shows its view before it has its seat
	}
	index, err := k.prepare(view)
	if err == nil {
		err = k.plant(replica.Identity{ID: want.ID, Addr: want.Address}, want.Durable, index)
	}
	if err != nil {
		k.sowing.next = k.ticked.Load() + sowPause
		k.g.lost.Store(k.sowing.copy == nil)
		k.trouble(k.g, "cannot restart a shard from the copy on this node yet", err)
		return whenever
	}
	return immediately
}

// prepare gets the copy, takes out the erased subjects, and returns the index at which it
// stands.
func (k *keeping) prepare(view *directory.View) (index uint64, err error) {
	desk := k.dir.member.Load()
	if desk == nil || desk.ledger.Load().Epoch < view.Epoch {
		return 0, fmt.Errorf("the ledger here is not up to date: %w", cloakroom.ErrStarting)
	}
	switch seed := seedOf(view, k.g.id); {
	case k.sowing.copy != nil:
	case seed == nil || seed.Copy == "":
		k.sowing.copy, err = k.replicas.emptyCopy(k.g.id)
	case k.cfg.Disk == nil:
		err = wal.ErrNone
	default:
		k.sowing.copy, err = k.replicas.readCopy(k.g.id, filepath.Join(cmp.Or(seed.Backup, k.cfg.Disk.Shards), seed.Copy))
	}
	if err != nil {
		return 0, err
	}
	p := k.sowing.copy
	shard, _ := k.g.id.Shard()
	if err := k.replicas.bury(p, shard, desk.ledger); err != nil {
		return 0, fmt.Errorf("apply the ledger: %w", err)
	}
	// Indexes grow from generation to generation, also where a copy is old: those who follow
	// the changes of a shard count by them.
	index = max(p.last.Index+1, uint64(k.g.generation.Load()-1)<<32)
	p.Rebase(index, view.Schema.Epoch, uint64(k.cfg.Clock.Now().UnixMilli()))
	return index, nil
}

// plant gives the prepared copy to a new replica.
func (k *keeping) plant(self replica.Identity, durable bool, index uint64) error {
	g, p := k.g, k.sowing.copy
	if !durable {
		m, err := k.replicas.startOn(g, self, p.seedling, index)
		if err != nil {
			return err
		}
		k.sowing.copy, k.since = nil, k.ticked.Load()
		k.seat(g, m)
		return nil
	}
	if err := wal.Remove(k.cfg.Disk.FS, k.cfg.Disk.folderOf(g.id, self.ID)); err != nil { // of a try before
		return err
	}
	store, err := k.replicas.openStore(g, self)
	if err != nil {
		return err
	}
	conf := k.replicas.replicaConfig(g, self, &sealedMachine{Machine: p})
	conf.Store, conf.Seed = store, index
	if err := errors.Join(replica.Sow(conf), store.Close()); err != nil {
		return err
	}
	k.sowing.drop()
	k.sowing.sown = self.ID
	return nil
}

// sown tells the directory that the first state is there.
func (k *keeping) sown(ctx context.Context, id string) time.Duration {
	if err := k.registrar.step(ctx, &directory.Command{Seeded: &directory.Seeded{Group: k.g.id, ID: id, Life: k.life}}); err != nil {
		k.trouble(k.g, "the first state of a shard is not registered", err)
		return whenever
	}
	return immediately
}

package replica

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// A group that goes on from one copy begins with a snapshot of term 1 whose one voter is a
// new identity. Its term is 1 too: raft.RecoverCluster leaves it below the snapshot's,
// which loses acknowledged writes.

// seedMeta is where such a group begins.
func (c *Config) seedMeta() raft.SnapshotMeta {
	return raft.SnapshotMeta{Version: 1, ID: "seed", Index: c.Seed, Term: 1, ConfigurationIndex: c.Seed,
		Configuration: configuration([]Member{{Identity: c.Identity, Voter: true}})}
}

// Sow writes the state of cfg.Machine into an empty cfg.Store, as the first of a new group
// at the index cfg.Seed. A replica that is started from the store is the group's one voter.
func Sow(cfg Config) error {
	view, err := cfg.Machine.Snapshot()
	if err != nil {
		return err
	}
	defer view.Release()
	if err := cfg.Store.SetUint64([]byte("CurrentTerm"), 1); err != nil {
		return err
	}
	return cfg.writeSnapshot(cfg.Store, view, cfg.seedMeta())
}

// writeSnapshot seals a view into a store.
func (c *Config) writeSnapshot(store Store, view View, at raft.SnapshotMeta) error {
	file, err := store.Snapshots().Create(1, at.Index, at.Term, at.Configuration, at.ConfigurationIndex, nil)
	if err != nil {
		return err
	}
	sealed := &sealedView{view: view, seal: c.SealSnapshot,
		info: SnapshotInfo{Group: c.Group, Generation: c.Generation, Index: at.Index, Term: at.Term, View: view}}
	if _, err = sealed.size(c.SnapshotSize); err == nil { // which notes the length of the payload
		err = sealed.writeTo(file)
	}
	if err != nil {
		return errors.Join(err, file.Cancel())
	}
	return file.Close()
}

// sprout does the same in memory, where the machine has the state already.
func (r *Replica) sprout(conf *raft.Config) error {
	if r.cfg.Seed == 0 {
		return nil
	}
	meta := r.cfg.seedMeta()
	conf.NoSnapshotRestoreOnStart = true
	r.snaps.latest = &stored{meta: meta}
	r.fsm.restored(&meta)
	return r.stable.SetUint64([]byte("CurrentTerm"), 1)
}

// Last returns index and term of the last entry, committed or not.
func (r *Replica) Last() (index, term uint64) {
	if index, _ = r.log.LastIndex(); index > 0 {
		return index, r.log.term(index)
	}
	r.fsm.mu.Lock()
	defer r.fsm.mu.Unlock()
	return r.fsm.index, r.fsm.term
}

// Salvage stops the replica for good and applies the rest of its log, committed or not:
// the others may have acknowledged it. Close gives the log's memory back.
func (r *Replica) Salvage() error {
	r.end()
	last, _ := r.Last()
	for index := r.fsm.handedOver() + 1; index <= last && !r.fsm.gaveUp(); index++ {
		var entry raft.Log
		if err := r.log.GetLog(index, &entry); err != nil {
			continue // a mark has dropped it, so it was no command
		}
		if entry.Type == raft.LogCommand {
			r.fsm.Apply(&entry)
		}
	}
	if r.fsm.gaveUp() {
		return fmt.Errorf("salvage replica of %s: %w", r.cfg.Group, ErrParked)
	}
	return nil
}

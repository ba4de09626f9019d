package replica

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// A group that is recovered from a single copy starts with a snapshot of term 1, whose only voter is a
// new identity. The current term is set to 1 as well. raft.RecoverCluster would leave it below the
// snapshot's term, which loses acknowledged writes.

// seedMeta returns the metadata of the first snapshot of a recovered group.
func (c *Config) seedMeta() raft.SnapshotMeta {
	return raft.SnapshotMeta{Version: 1, ID: "seed", Index: c.Seed, Term: 1, ConfigurationIndex: c.Seed,
		Configuration: configuration([]Member{{Identity: c.Identity, Voter: true}})}
}

// WriteSeed writes the state of cfg.Machine into an empty cfg.Store, as the first snapshot of a new group, at
// index cfg.Seed. A replica that is then started from the store is the group's only voter.
func WriteSeed(cfg Config) error {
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

// writeSnapshot encrypts a view into a new snapshot of store.
func (c *Config) writeSnapshot(store Store, view View, at raft.SnapshotMeta) error {
	file, err := store.Snapshots().Create(1, at.Index, at.Term, at.Configuration, at.ConfigurationIndex, nil)
	if err != nil {
		return err
	}
	markOwn(file)
	encrypted := &encryptedView{view: view, encrypt: c.SealSnapshot,
		info: SnapshotInfo{Group: c.Group, Generation: c.Generation, Index: at.Index, Term: at.Term, View: view}}
	if _, err = encrypted.size(c.SnapshotSize); err == nil { // size sets info.Payload
		err = encrypted.writeTo(file)
	}
	if err != nil {
		return errors.Join(err, file.Cancel())
	}
	return file.Close()
}

// adoptSeed starts the replica on the state that its machine already holds. For a replica without a store, it is the
// equivalent of [WriteSeed]. It does nothing unless Config.Seed is set.
func (r *Replica) adoptSeed(conf *raft.Config) error {
	if r.cfg.Seed == 0 {
		return nil
	}
	meta := r.cfg.seedMeta()
	if r.cfg.Store != nil {
		if r.snaps.latest == nil || r.snaps.latest.meta.Index != r.cfg.Seed {
			return errors.New("the store lacks the first state")
		}
		meta = r.snaps.latest.meta
	} else if err := r.stable.SetUint64([]byte("CurrentTerm"), 1); err != nil {
		return err
	}
	conf.NoSnapshotRestoreOnStart = true
	r.snaps.latest = &stored{meta: meta}
	r.fsm.restored(&meta)
	return nil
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

// Salvage stops the replica permanently and applies the remainder of its log. That includes entries not
// known to be committed, because the leader may have acknowledged them. Call Close to free the log.
func (r *Replica) Salvage() error {
	r.stop()
	last, _ := r.Last()
	for index := r.fsm.lastApplied() + 1; index <= last && !r.fsm.hasFailed(); index++ {
		var entry raft.Log
		if err := r.log.GetLog(index, &entry); err != nil {
			continue // a snapshot dropped the entry although it was not applied, so it was not a command
		}
		if entry.Type == raft.LogCommand {
			r.fsm.Apply(&entry)
		}
	}
	if r.fsm.hasFailed() {
		return fmt.Errorf("salvage replica of %s: %w", r.cfg.Group, ErrParked)
	}
	return nil
}

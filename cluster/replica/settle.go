package replica

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// settleBatch is how many entries are written at a time.
const settleBatch = 64

// Persist writes the state, log, term and vote of an in-memory replica to store, so that a new Replica
// can continue from there under the same identity. It stops this replica permanently; call Close to free
// its memory. The data is durable when Persist returns nil. After an error, store must not be used, but
// Persist may be called again with another store.
func (r *Replica) Persist(store Store) error {
	if r.cfg.Store != nil || r.closing.Load() {
		return fmt.Errorf("settle replica of %s: it has a store, or is closed", r.cfg.Group)
	}
	r.stop()
	if reason := r.parked.Load(); reason != nil {
		return fmt.Errorf("settle replica of %s: %w: %w", r.cfg.Group, ErrParked, *reason)
	}
	for _, write := range []func(Store) error{r.settleLog, r.settleState, r.settleVote} {
		if err := write(store); err != nil {
			return fmt.Errorf("settle replica of %s: %w", r.cfg.Group, err)
		}
	}
	return nil
}

// ErrParked means that the replica is parked, so its state cannot be trusted.
var ErrParked = errors.New("the replica was parked")

func (r *Replica) settleLog(store Store) error {
	first, err := r.log.FirstIndex()
	if err != nil || first == 0 {
		return err
	}
	last, err := r.log.LastIndex()
	if err != nil {
		return err
	}
	for from := first; from <= last; from += settleBatch {
		var batch []*raft.Log
		for index := from; index <= min(last, from+settleBatch-1); index++ {
			entry := new(raft.Log)
			if err := r.log.GetLog(index, entry); err != nil {
				return err
			}
			batch = append(batch, entry)
		}
		if err := store.StoreLogs(batch); err != nil {
			return err
		}
	}
	return nil
}

// settleState writes the machine's state as a snapshot.
func (r *Replica) settleState(store Store) error {
	view, at, err := r.fsm.live()
	if err != nil {
		return err
	}
	defer view.Release()
	if at.Index == 0 {
		return nil // nothing was applied, so the log is complete by itself
	}
	return r.cfg.writeSnapshot(store, view, at)
}

// settleVote writes the term and the last vote. A replica that forgot its vote could vote twice in a term.
func (r *Replica) settleVote(store Store) error {
	for _, key := range []string{"CurrentTerm", "LastVoteTerm"} {
		n, err := r.stable.GetUint64([]byte(key))
		if err == nil {
			err = store.SetUint64([]byte(key), n)
		}
		if err != nil && err.Error() != errNotFound.Error() {
			return err
		}
	}
	candidate, err := r.stable.Get([]byte("LastVoteCand"))
	if err == nil {
		err = store.Set([]byte("LastVoteCand"), candidate)
	}
	if err != nil && err.Error() != errNotFound.Error() {
		return err
	}
	return nil
}

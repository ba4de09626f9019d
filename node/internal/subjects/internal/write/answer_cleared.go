package write

import (
	"context"
	"iter"
	"sync"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/node/internal/policy"
	"cloakroom/node/internal/subjects/internal/store"
)

// A shard that is only in memory loses its latest writes in a crash. So that the load of a backup does not bring a cleared
// value back, the ledger gets a revertible row for it.

// maxRecording bounds the rows of one batch that wait for the directory at the same time.
const maxRecording = 256

// recordsCleared reports whether the values that d clears need revertible rows. [write.confirmRemovals] erases those of a
// patch for good, if its caller may do that.
func (w *write) recordsCleared(d *draft) bool {
	view := w.rules.View
	mayReturn := view.LoadsBackups() || view.KeepsLogins() // by a load, or by the login of a lost person
	if !mayReturn || !view.Features().RevertibleRows() {
		return false
	}
	erases := w.Action == actions.Update && !w.caller.OnlySchedules()
	return !erases && !w.moved && view.Shards[d.shard].OnlyInMemory()
}

// droppedToRecord yields the fields that a put drops, if the write must know which of them have a value.
func (w *write) droppedToRecord(d *draft) iter.Seq[cloakroom.FieldNumber] {
	return func(yield func(cloakroom.FieldNumber) bool) {
		if w.Action == actions.Update || !w.recordsCleared(d) {
			return
		}
		for _, number := range w.rules.Declared {
			if d.dropped.Has(number) && !yield(number) {
				return
			}
		}
	}
}

// recordCleared adds the values that the write has cleared to the ledger. An item of a batch fails by itself.
func (w *write) recordCleared(ctx context.Context) error {
	var rows map[int]directory.Erasure
	for i := range w.drafts {
		if e := w.clearedRow(i); len(e.Fields) > 0 {
			if rows == nil {
				rows = map[int]directory.Erasure{}
			}
			rows[i] = e
		}
	}
	if rows == nil {
		return nil
	}
	var recording sync.WaitGroup
	turns := make(chan struct{}, maxRecording)
	for i, e := range rows {
		if w.drafts[i].command.Provisional { // anybody can sign up, so the write must not depend on this row
			w.Cluster.OfferErasure(e)
			continue
		}
		turns <- struct{}{}
		recording.Go(func() { // ends with the directory's answer or ctx
			defer func() { <-turns }()
			if err := w.Cluster.RecordErasure(ctx, e); err != nil {
				w.Cluster.OfferErasure(e) // a repeat without an idempotency key would find no value to record
				w.results[i].Err = w.Store.Unconfirmed(cloakroom.Index{Shard: e.Shard}, err)
			}
		})
	}
	recording.Wait()
	if w.Batch {
		return nil
	}
	return w.results[0].Err
}

// clearedRow returns the ledger's entry for the values that item i has cleared. It has no fields if none is needed.
func (w *write) clearedRow(i int) directory.Erasure {
	d := &w.drafts[i]
	if w.results[i].Err != nil || d.ignored || !w.recordsCleared(d) {
		return directory.Erasure{}
	}
	var removed policy.Fields
	switch {
	case d.wroteLast: // the first write has removed the values, and may have failed to record that
		removed = d.cleared
	case d.repeat == noRepeat:
		removed = d.cleared.And(d.hadValue)
	}
	at := store.IndexOf(w.at, d.shard)
	if removed == (policy.Fields{}) || at.Index == 0 {
		return directory.Erasure{}
	}
	e := directory.Erasure{
		Subject:    d.command.Subject,
		Shard:      d.shard,
		Generation: at.Generation,
		Index:      at.Index,
		At:         w.Now().UnixMilli(),
		Revertible: true,
	}
	for _, number := range w.rules.Declared {
		if removed.Has(number) {
			e.Fields = append(e.Fields, number)
		}
	}
	return e
}

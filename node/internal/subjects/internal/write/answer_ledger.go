package write

import (
	"context"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/tombstone"
	"cloakroom/node/internal/subjects/internal/store"
)

// confirmErasure confirms that a patch has removed the fields of e. The directory's ledger of erasures records that, so
// that no restore brings them back. A row is one entry of that ledger.
func (w *write) confirmErasure(ctx context.Context, e directory.Erasure) error {
	at := w.at[0]
	if w.Receipt { // a field with a receipt gets its own row, which has the exact index of the erasure
		e.Version = tombstone.FieldReceipt.Version()
		return w.Store.ConfirmErasure(ctx, at, e)
	}
	e.Empty = directory.FieldSetOf(e.Fields...) | w.emptyFields(ctx)
	if !w.base.IsProvisional() {
		return w.Store.ConfirmErasure(ctx, at, e)
	}
	// Anybody can sign up, so this row must not fill the ledger, and the patch must not depend on it.
	e.Shard = at.Shard
	e.Generation = at.Generation
	e.Index = at.Index
	w.Cluster.OfferErasure(e)
	return w.Store.ConfirmErasure(ctx, at)
}

// emptyFields returns the fields that have no record after the patch, which lets the ledger of erasures merge a
// person's entries. If it cannot tell, it returns none, which only makes the ledger longer.
func (w *write) emptyFields(ctx context.Context) (empty directory.FieldSet) {
	tokens := make([]cloakroom.RecordToken, len(w.rules.Declared))
	for i, number := range w.rules.Declared {
		var err error
		if tokens[i], err = w.Records.Token(number, w.drafts[0].id); err != nil {
			return 0
		}
	}
	ctx, cancel := context.WithTimeout(ctx, store.CleanupTimeout)
	defer cancel()
	afterPatch := store.ReadOptions{Level: cloakroom.Lease, Waits: w.at}
	records, err := w.Store.ReadSlot(ctx, afterPatch, w.Records.Slot(w.drafts[0].id), tokens...)
	if err != nil {
		return 0
	}
	for i, number := range w.rules.Declared {
		if records.At(i) == nil {
			empty |= directory.FieldSetOf(number)
		}
	}
	return empty
}

package write

import (
	"context"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/node/subjects/internal/store"
)

// ledgerEntries returns what the directory's ledger of erasures must record for a patch that has removed the fields of
// e, so that no restore brings them back. A row is one entry of that ledger.
func (w *write) ledgerEntries(ctx context.Context, e directory.Erasure) []directory.Erasure {
	switch {
	case w.Receipt: // a field with a receipt gets its own row, which has the exact index of the erasure
		return []directory.Erasure{e}
	case w.base.IsProvisional(): // no row needed: in every older copy the person is provisional too, and expires
		return nil
	case w.rules.View.Features().SharedLedgerRows():
		e.Empty = directory.FieldSetOf(e.Fields...) | w.emptyFields(ctx)
	}
	return []directory.Erasure{e}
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

package write

import (
	"context"
	"errors"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/node/internal/gate"
	"cloakroom/node/subjects/internal/store"
)

// A write treats a person who awaits a scheduled erasure as erased: it cannot change them, and it can take over their
// unique values (unique_takeover.go) and their sources.

// asErased returns the result that the shard would have given if it knew that the item's person awaits erasure.
func (d *draft) asErased(result command.Result) command.Result {
	if errors.Is(d.refusal, cloakroom.ErrErased) && !store.Retryable(result.Err(d.command.Kind)) {
		result.Code = command.Erased
	}
	return result
}

// FreeSource removes all sources from the person of t, who awaits erasure. They go together because they share the
// handles of further domains. entry is the audit entry of the call that wants the source, which must look again.
func (wr *Writer) FreeSource(ctx context.Context, entry gate.Entry, t *store.SourcePath) error {
	person, err := wr.Store.Find(ctx, wr.Access.Rules(), nil, t.ID)
	if err != nil {
		return err
	}
	entry.Action, entry.Fields, entry.Cleared = "source-takeover", nil, nil
	entry.Asked, entry.Subjects = 1, []cloakroom.Pseudonym{t.ID}
	defer clear(entry.Subjects)
	if err := wr.Gate.Intent(ctx, &entry); err != nil {
		return err
	}
	if err := wr.Gate.Finish(&entry, wr.Store.Release(ctx, t.ID, person.Record.Version, nil)); !errors.Is(err, store.ErrChanged) {
		return unwritten(err)
	}
	return nil
}

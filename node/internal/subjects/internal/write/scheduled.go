package write

import (
	"context"
	"errors"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/node/internal/gate"
	"cloakroom/node/internal/subjects/internal/flags"
	"cloakroom/node/internal/subjects/internal/store"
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
	person, err := wr.Flags.ByID(ctx, t.ID)
	if err != nil {
		return err
	}
	if flags.RefusesLogin(wr.Flags.Of(&person), entry.Purpose) {
		return cloakroom.ErrBlocked
	}
	entry.Action = "source-takeover"
	entry.Fields = nil
	entry.Cleared = nil
	entry.Asked = 1
	entry.Subjects = []cloakroom.Pseudonym{t.ID}
	defer clear(entry.Subjects)
	if err := wr.Gate.Intent(ctx, &entry); err != nil {
		return err
	}
	if person.Record.Held {
		err = cloakroom.ErrHeld
	} else if err = wr.Flags.RecordTakeover(ctx, &person); err == nil {
		err = wr.Store.Release(ctx, t.ID, person.Record.Version, nil)
	}
	if err := wr.Gate.Finish(&entry, err); !errors.Is(err, store.ErrChanged) {
		return unwritten(err)
	}
	return nil
}

// recordSuccessors records who has got the source and the unique values that people awaiting erasure have lost. The
// write succeeds even if this fails, and the next login tries again.
func (w *write) recordSuccessors(ctx context.Context) {
	var err error
	if p := w.person; p != nil {
		tied := p.Known && p.Forward != nil // a source that was tied has not created its person
		if !tied {
			err = w.Flags.RecordSuccessor(ctx, p.Handle, w.drafts[0].command.Subject)
		}
	}
	for _, taken := range w.takenValues {
		if w.results[taken.item].Err == nil {
			newHolder := w.drafts[taken.item].command.Subject
			err = errors.Join(err, w.Flags.Record(ctx, taken.from, directory.ValueHolder, newHolder))
		}
	}
	if err != nil {
		w.Logger.Warn("cannot record who has taken over a source or a value", "error", err)
	}
}

// takenValue says that an item has taken a unique value from the subject with that record token.
type takenValue struct {
	item int
	from cloakroom.RecordToken
}

package write

import (
	"context"
	"errors"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/dates"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/subjects/internal/flags"
	"cloakroom/node/internal/subjects/internal/store"
)

// A write treats a person who awaits a scheduled erasure as erased: it cannot change them, and it can take over their
// unique values (unique_takeover.go). Their sources stay with them until the erasure is carried out.

// asErased returns the result that the shard would have given if it knew that the item's person awaits erasure.
func (d *draft) asErased(result command.Result) command.Result {
	if errors.Is(d.refusal, cloakroom.ErrErased) && !store.Retryable(result.Err(d.command.Kind)) {
		result.Code = command.Erased
	}
	return result
}

// followSource looks up the source of an upsert. If its person awaits erasure, it returns the refusal of the login.
func (w *write) followSource(ctx context.Context, how store.ReadOptions) (err error) {
	p := w.person
	for range store.MaxRetries {
		if p.SourcePath, err = w.Store.Follow(ctx, how, w.Store.HandleOf(w.Source)); err != nil {
			return err
		}
		if err := w.Flags.CheckNotBlocked(&p.SourcePath); err != nil || p.Known {
			return err
		}
		if !p.AwaitsErasure {
			again, err := w.Relink(ctx, w.Source, p.Handle)
			if err != nil || !again {
				return err
			}
			p.returns = true
		} else if how.Level == cloakroom.Linearizable { // no shard checks a refusal, so it must not rest on a replica that lags
			if err := w.loginRefusal(ctx); !errors.Is(err, store.ErrChanged) {
				return err
			}
		}
		how = store.Linearizable
	}
	return store.ErrChanged
}

// loginRefusal returns the error for a login whose person awaits erasure. It returns [store.ErrChanged] if the erasure
// has been cancelled or carried out since the look-up.
func (w *write) loginRefusal(ctx context.Context) error {
	p := w.person
	person, err := w.Flags.ByID(ctx, p.ID)
	if err != nil {
		return err
	}
	if p.callerID, p.idStored, err = w.Store.PseudonymIn(ctx, store.Linearizable, &p.SourcePath, p.domain); err != nil {
		return err
	}
	view := w.Cluster.Directory()
	erasure := w.Store.ScheduledErasure(view, p.ID)
	switch {
	case erasure == nil, person.Record.Erased:
		return store.ErrChanged
	case flags.RefusesLogin(w.Flags.Of(&person), w.entry.Purpose):
		return cloakroom.ErrBlocked
	case person.Record.Held:
		return cloakroom.ErrHeld
	}
	refusal := &api.AwaitsErasure{EraseAt: dates.FromUnix(view.EraseAt(erasure))}
	if p.idStored {
		refusal.ID = p.callerID
	}
	if w.caller.SeesOnlyDays(p.domain) {
		refusal.EraseAt = refusal.EraseAt.Truncate(dates.Day)
	}
	return refusal
}

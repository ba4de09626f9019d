package write

import (
	"context"
	"errors"

	"cloakroom"
	"cloakroom/internal/actions"
	"cloakroom/node/internal/subjects/internal/store"
)

// load reads the stored state that the write builds on, and gives every item its pseudonym, version and shard.
// A deposit of a new subject reads nothing.
func (w *write) load(ctx context.Context) (err error) {
	switch {
	case w.person != nil:
		err = w.findPerson(ctx)
		if err == nil && len(w.items[0].Fields) == 0 && !w.person.now.Lives {
			// Only a known person can log in without a value.
			err = cloakroom.Faults{{Item: -1, Reason: reasonOnlyNulls}}
		}
	case w.Action == actions.Update:
		err = w.readBase(ctx)
	case w.retry:
		err = w.followSecondaries(ctx)
	}
	if err != nil {
		return err
	}
	if err := w.readExpected(ctx); err != nil {
		return err
	}
	if err := w.identify(); err != nil {
		return err
	}
	if w.person != nil {
		w.drafts[0].wroteLast = w.wroteLast(w.person.now.KeyTag)
	}
	w.space.takeIDs()
	if err := w.readOldHeaders(ctx); err != nil {
		return err
	}
	return w.checkSizes(ctx)
}

// readBase reads the subject record that a patch builds on.
func (w *write) readBase(ctx context.Context) error {
	base, err := w.Store.FindLiving(ctx, w.caller, w.waits, w.items[0].ID)
	if err != nil {
		return err
	}
	if base.Record.IsProvisional() && hasTTL(&w.items[0]) {
		return cloakroom.Faults{{Item: -1, Reason: reasonTTLWaits}}
	}
	w.base = base.Record
	w.baseTime = base.Time
	w.drafts[0].domain = base.Domain
	w.noteTarget(0, base)
	return w.readFrom(ctx)
}

// followSecondaries finds the targets of the puts whose id the shard reported as a secondary pseudonym. It refuses a
// put that names another domain than the secondary pseudonym's, just as the shard does for an ordinary subject.
func (w *write) followSecondaries(ctx context.Context) error {
	for i := range w.items {
		if !errors.Is(w.results[i].Err, store.ErrChanged) {
			continue
		}
		f, err := w.Store.Find(ctx, w.rules, nil, w.items[i].ID)
		if err != nil {
			return err
		}
		w.noteTarget(i, f)
		if _, secondary := w.targets[i]; secondary && f.Domain != w.drafts[i].command.Domain {
			w.results[i].Err = cloakroom.ErrConflict
			if !w.Batch {
				return cloakroom.ErrConflict
			}
		}
	}
	return nil
}

// noteTarget records f, the result of looking up item i, in w.targets if the item's id is a secondary
// pseudonym that points to f.
func (w *write) noteTarget(i int, f store.Subject) {
	w.dropTarget(i)
	if f.ID == w.items[i].ID {
		return
	}
	if w.targets == nil {
		w.targets = make(map[int]*store.Subject)
	}
	w.targets[i] = new(f)
}

// dropTarget wipes and removes the target of item i, if it has one.
func (w *write) dropTarget(i int) {
	if target := w.targets[i]; target != nil {
		*target = store.Subject{}
		delete(w.targets, i)
	}
}

// noteUnread makes the items of a shard fail with err.
func (w *write) noteUnread(shard cloakroom.ShardID, err error) {
	if w.unread == nil {
		w.unread = make(map[cloakroom.ShardID]error)
	}
	w.unread[shard] = err
}

// readExpected sets the version that a write with If-Match expects. In a domain that sees only hashes of versions, it
// must read the stored version to compare it with the caller's.
func (w *write) readExpected(ctx context.Context) error {
	if !w.req.HasIfMatch {
		return nil
	}
	domain := w.drafts[0].domain
	stored := w.base.Version
	if w.Action != actions.Update && store.HashesVersions(domain) {
		id := w.items[0].ID
		if w.person != nil {
			id = w.person.ID
		}
		f, err := w.Store.Find(ctx, w.rules, w.waits, id)
		if err != nil {
			return err
		}
		stored = f.Record.Version
	}
	w.expected = w.Store.ExpectedVersion(domain, w.req.IfMatch, stored)
	return nil
}

package write

import (
	"context"
	"errors"
	"time"

	"cloakroom"
	"cloakroom/internal/actions"
	"cloakroom/node/internal/api"
)

// A patch can move its values from a provisional person, who has kept them until the caller's transaction committed.
// It writes first and removes them there afterwards, so a failure in between leaves them with both people, and never
// with neither.

var errNotRemoved = cloakroom.Because(cloakroom.ErrOutcomeUnknown,
	"the values are written, but the person in from may still have them: repeat the call")

// readFrom lets the patch have the unique values of the person in [api.Deposit.From]. It ignores anybody who is not
// provisional, is held, or is hidden from the caller.
func (w *write) readFrom(ctx context.Context) error {
	id := w.items[0].From
	w.drafts[0].from = cloakroom.RecordToken{}
	if id == (cloakroom.Pseudonym{}) || id == w.items[0].ID {
		return nil
	}
	found, err := w.Store.FindLiving(ctx, w.caller, nil, id)
	if err == nil && found.Record.IsProvisional() && !found.Record.Held {
		w.drafts[0].from, err = w.Records.Token(cloakroom.SubjectField, id)
	}
	if isGone(err) {
		return nil
	}
	return err
}

// removeMoved removes the fields that a patch has written from the person whom readFrom found. This is a patch of
// its own, with its own audit entries. It goes on if the caller hangs up, because two people have the unique values
// until it ends.
func (w *write) removeMoved(ctx context.Context) error {
	if w.drafts[0].from == (cloakroom.RecordToken{}) {
		return nil
	}
	items := []api.Deposit{{ID: w.items[0].From, HasID: true}}
	results := make([]api.Deposited, 1)
	defer clear(items)
	defer clear(results)
	for _, v := range w.items[0].Fields {
		if v.Kind != api.Null {
			items[0].Fields = append(items[0].Fields, api.FieldValue{Name: v.Name, Kind: api.Null})
		}
	}
	if len(items[0].Fields) == 0 {
		return nil
	}
	req := api.WriteRequest{Request: w.req.Request, Drawn: w.req.Drawn}
	timeout := uniqueTimeout
	if deadline, limited := ctx.Deadline(); limited {
		timeout = max(timeout, time.Until(deadline)) // on slow disks it may need the rest of the request's time
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	err := w.Write(ctx, &req, &Operation{Action: actions.Update, moved: true}, items, results)
	if err != nil && !isGone(err) {
		return errNotRemoved
	}
	return nil
}

func isGone(err error) bool {
	return errors.Is(err, cloakroom.ErrNotFound) || errors.Is(err, cloakroom.ErrErased)
}

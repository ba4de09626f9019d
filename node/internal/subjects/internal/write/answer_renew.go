package write

import (
	"context"
	"time"

	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/internal/dates"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/subjects/internal/expiry"
	"cloakroom/node/record"
)

// renewTimeout is how long a login waits for its renewal.
const renewTimeout = 2 * time.Second

// renew restarts the retention of the last_write fields that a login names, without changing their values.
// The login succeeds even if this fails, and the next login tries again.
func (w *write) renew(ctx context.Context) {
	p := w.person
	if p == nil || !p.now.Lives || w.IfAbsent {
		return
	}
	c, err := w.renewal()
	if err == nil && len(c.Fields) > 0 {
		ctx, cancel := context.WithTimeout(ctx, renewTimeout)
		defer cancel()
		_, _, err = w.Store.ProposeOne(ctx, p.Slot, c) // refused if another write came first
	}
	if err != nil {
		w.Logger.Warn("a login could not renew the retention", "error", err)
	}
}

// renewal returns a command that re-encrypts the stored values that are worth renewing, with new dates.
func (w *write) renewal() (command.Command, error) {
	d := &w.drafts[0]
	stored := w.person.now.Records
	// Expect the login's version: a login in a new domain has replaced the version that was read.
	c := command.Command{Kind: command.Reseal, Flags: command.HasExpected, Expected: w.results[0].Version,
		Subject: d.command.Subject, SchemaEpoch: d.command.SchemaEpoch, Expiry: w.person.now.Expiry}
	now := w.timeOf(d.shard)
	for j, v := range d.values {
		f := v.field
		encrypted := stored.At(1 + j) // the subject record comes first
		old, lives := f.LiveHeader(encrypted, stored.Time)
		if !lives || f.RetentionFrom == directory.Collection || !w.person.now.Has.Has(f.Number) {
			continue
		}
		v.header = old
		v.replaces = true
		h := w.headerOf(&w.items[0], &v, now)
		h.Domain = old.Domain
		if !worthRenewing(f, &h, &old) {
			continue
		}
		token, err := w.Records.Token(f.Number, d.id)
		if err != nil {
			return c, err
		}
		encrypted, err = w.Records.Reseal(token, f.Number, encrypted, h)
		if err != nil {
			return c, err
		}
		c.Fields = append(c.Fields, command.Field{Token: token, Record: encrypted})
		c.Expiry = max(c.Expiry, h.Expiry)
		expiry.NoteDue(&c, f.ExpiryOfNew(h), now)
	}
	c.SortFields()
	return c, nil
}

// worthRenewing reports whether the header h should replace old. To keep most logins from writing, a value is
// renewed at most once a day. If its expiry is in seconds, it is renewed after a tenth of its lifetime if that is
// sooner. A renewal never shortens the lifetime.
func worthRenewing(f *access.Field, h, old *record.Header) bool {
	end := f.ExpiryOf(old)
	if end == 0 || h.Expiry == 0 {
		return false
	}
	var pause uint32 // a date in days needs none, because it is the end of that day
	if old.Fine {
		pause = min((h.Expiry-h.Written)/10, uint32(dates.Day/time.Second))
	}
	return h.Written > old.Written+pause && f.ExpiryOfNew(*h) > end
}

package subjects

import (
	"context"
	"time"

	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/node/record"
)

// renewTimeout is how long a login waits for its renewal.
const renewTimeout = 2 * time.Second

// renew restarts the retention of the last_write fields that a login names, without changing their values.
// The login succeeds even if this fails, and the next login tries again.
func (w *write) renew(ctx context.Context, s *Service) {
	p := w.person
	if p == nil || !p.now.lives || w.req.IfAbsent || w.rules.view.Settings.Level == 0 {
		return
	}
	c, err := w.renewal(s)
	if err == nil && len(c.Fields) > 0 {
		ctx, cancel := context.WithTimeout(ctx, renewTimeout)
		defer cancel()
		_, _, err = s.proposeOne(ctx, p.slot, c) // refused if another write came first
	}
	if err != nil {
		s.log.Warn("a login could not renew the retention", "error", err)
	}
}

// renewal returns a command that re-encrypts the stored values that are worth renewing, with new dates.
func (w *write) renewal(s *Service) (command.Command, error) {
	d, stored := &w.drafts[0], w.person.now.records
	// Expect the login's version: a login in a new domain has replaced the version that was read.
	c := command.Command{Kind: command.Reseal, Flags: command.HasExpected, Expected: w.results[0].Version,
		Subject: d.command.Subject, SchemaEpoch: d.command.SchemaEpoch, Expiry: w.person.now.expiry}
	now := s.timeOf(w.rules, d.shard)
	for j, v := range d.values {
		f, sealed := v.field, stored.At(1+j)
		old, lives := f.liveHeader(sealed, stored.Time)
		if !lives || f.RetentionFrom == directory.Collection || !w.person.now.has.Has(f.Number) {
			continue
		}
		v.header, v.replaces = old, true
		h := w.headerOf(&w.items[0], &v, now)
		if h.Domain = old.Domain; !f.worthRenewing(&h, &old) {
			continue
		}
		token, err := s.records.Token(f.Number, d.id)
		if err == nil {
			sealed, err = s.records.Reseal(token, f.Number, sealed, h)
		}
		if err != nil {
			return c, err
		}
		c.Fields = append(c.Fields, command.Field{Token: token, Record: sealed})
		c.Expiry = max(c.Expiry, h.Expiry)
		noteDue(&c, f.endOfNew(h), now)
	}
	c.SortFields()
	return c, nil
}

// worthRenewing reports whether the header h should replace old. To keep most logins from writing, a value is
// renewed once a day. If its expiry is in seconds, a tenth of its lifetime is enough. A renewal never shortens
// the lifetime.
func (f *field) worthRenewing(h, old *record.Header) bool {
	end, pause := f.end(old), uint32(0) // a date in days is the end of that day
	if old.Fine {
		pause = min((h.Expiry-h.Written)/10, uint32(oneDay/time.Second))
	}
	return end != 0 && h.Expiry != 0 && h.Written > old.Written+pause && f.endOfNew(*h) > end
}

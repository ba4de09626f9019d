package subjects

import (
	"context"
	"time"

	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/node/record"
)

// renewPatience is how long a login waits for its renewal.
const renewPatience = 2 * time.Second

// renew restarts the retention of the last_write fields that a login names. Their stored
// values stay. The login stands even if this fails, and the next one tries again.
func (w *write) renew(ctx context.Context, s *Service) {
	p := w.person
	if p == nil || !p.now.lives || w.req.IfAbsent || w.rules.view.Settings.Level == 0 {
		return
	}
	c, err := w.renewal(s)
	if err == nil && len(c.Fields) > 0 {
		ctx, cancel := context.WithTimeout(ctx, renewPatience)
		defer cancel()
		_, _, err = s.proposeOne(ctx, p.slot, c) // refused if another write came first
	}
	if err != nil {
		s.log.Warn("a login could not renew the retention", "error", err)
	}
}

// renewal seals those stored values again that are worth it.
func (w *write) renewal(s *Service) (command.Command, error) {
	d, stored := &w.drafts[0], w.person.now.records
	// A login in a new domain has made another version, on the one that was read.
	c := command.Command{Kind: command.Reseal, Flags: command.HasExpected, Expected: w.results[0].Version,
		Subject: d.command.Subject, SchemaEpoch: d.command.SchemaEpoch, Expiry: w.person.now.expiry}
	now := s.timeOf(w.rules, d.shard)
	for j, v := range d.values {
		f, sealed := v.field, stored.At(1+j)
		old, lives := f.living(sealed, stored.Time)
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

// worthRenewing keeps most logins from writing. A value is renewed once a day, or after a
// tenth of its time if that counts in seconds and is less. It never loses time.
func (f *field) worthRenewing(h, old *record.Header) bool {
	end, pause := f.end(old), uint32(0) // a date in days is the end of that day
	if old.Fine {
		pause = min((h.Expiry-h.Written)/10, uint32(oneDay/time.Second))
	}
	return end != 0 && h.Expiry != 0 && h.Written > old.Written+pause && f.endOfNew(*h) > end
}

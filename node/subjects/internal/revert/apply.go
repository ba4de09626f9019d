package revert

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/dates"
	"cloakroom/internal/sysapi"
	"cloakroom/node/audittrail"
	"cloakroom/node/policy"
	"cloakroom/node/record"
	"cloakroom/node/subjects/internal/expiry"
)

// releaseValues removes the unique values in r.release from their holders. If that fails for a value, writing it fails later.
func (r *run) releaseValues(ctx context.Context) error {
	for _, h := range r.release {
		id, err := r.Records.IDOf(cloakroom.SubjectField, h.Subject)
		if err != nil {
			return err
		}
		holder, err := r.Store.Find(ctx, r.rules, nil, id)
		if err == nil {
			err = r.audit("unique-takeover", "intent", []*person{{listed: id}})
		}
		if err == nil && r.Store.Release(ctx, id, holder.Record.Version, &h.Field) == nil {
			err = r.audit("unique-takeover", "ok", []*person{{listed: id}})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *run) writeValues(ctx context.Context) error {
	for _, p := range r.people {
		// Expired unique values are cleared first. Otherwise reserving them would change the version that the write expects.
		for _, v := range p.Values {
			if _, lives := p.expiries[v.Token]; v.Field.Unique && !lives && !p.head.IsZero() {
				p.vacate = append(p.vacate, v.Token)
			}
		}
	}
	for people := range r.batches(func(p *person) bool { return len(p.vacate) > 0 || p.expired && p.changes() }) {
		if err := r.prepare(ctx, people); err != nil {
			return err
		}
	}
	rewrapper := r.Records.Rewrapper()
	for people := range r.batches((*person).changes) {
		for _, p := range people {
			if err := r.draft(p, rewrapper); err != nil {
				return err
			}
		}
		if err := r.audit(audittrail.ActionRevert, "intent", people); err != nil {
			return err
		}
		errs, err := r.Restore(ctx, r.rules, restored(people))
		if err != nil {
			return err
		}
		for i, p := range people {
			if errs[i] != nil {
				p.skip(sysapi.SkipFailed, nil) // a lasting cause, such as a new hold, gets its own reason in the next run
			}
		}
		if err := r.audit(audittrail.ActionRevert, "ok", slices.DeleteFunc(people, func(p *person) bool { return !p.changes() })); err != nil {
			return err
		}
		if err := cmp.Or(errs...); err != nil {
			r.Logger.Warn("a revert could not write some people", "error", err)
		}
	}
	return nil
}

// command returns a command that expects the version which p's previous command sets. So if the shard refuses one of
// them, it refuses all later ones.
func (r *run) command(p *person, kind command.Kind) command.Command {
	c := command.Command{Kind: kind, Flags: command.HasExpected, Expected: p.head.Version, Subject: p.Token, SchemaEpoch: r.rules.View.Schema.Epoch}
	_, _ = rand.Read(c.Version[:]) // never fails
	p.head.Version = c.Version
	return c
}

// prepare gives expired people another hour, so that the shard accepts the conditional write of their values. It also clears the
// unique fields in each person's vacate list.
func (r *run) prepare(ctx context.Context, people []*person) error {
	var commands []command.Command
	for _, p := range people {
		if p.expired {
			c := r.command(p, command.Release)
			c.Expiry = dates.UnixAfter(r.Cluster.LatestNow(), time.Hour)
			commands = append(commands, c)
		}
		c := r.command(p, command.Merge)
		for _, token := range p.vacate {
			c.Fields = append(c.Fields, command.Field{Token: token})
		}
		c.SortFields()
		c.Fields = slices.CompactFunc(c.Fields, func(a, b command.Field) bool { return a.Token == b.Token })
		commands = append(commands, c)
	}
	if err := r.audit(audittrail.ActionRevert, "intent", people); err != nil {
		return err
	}
	_, _, err := r.Cluster.Propose(ctx, people[0].Shard, commands)
	return err
}

// draft makes the command that writes p's values, with their original dates, under the current key.
func (r *run) draft(p *person, rewrapper *record.Rewrapper) (err error) {
	wiped := p.head.IsZero()
	c := r.command(p, command.Put)
	c.Domain, c.Expiry = p.old.Domain, p.old.Expiry
	if wiped {
		c.Flags, c.Links = command.CreateOnly, p.links
	}
	for i, link := range c.Links {
		c.Kind = command.Bind
		if c.Links[i].Record, err = rewrapper.Append(nil, &link.Token, link.Record); err != nil {
			return err
		}
	}
	for _, v := range p.Values {
		field := command.Field{Token: v.Token}
		if v.Encrypted != nil {
			if field.Record, err = rewrapper.Append(nil, &v.Token, v.Encrypted); err != nil {
				return err
			}
			expiry.NoteDue(&c, v.Field.ExpiryOf(&v.Header), r.Now())
		}
		c.Fields = append(c.Fields, field)
		delete(p.expiries, v.Token)
		if v.Encrypted != nil && r.from[v.Token] != r.from[p.Token] { // the subject's expiry comes from a later backup
			p.expiries[v.Token] = v.Header.Expiry
		}
	}
	for _, end := range p.expiries { // the subject must not expire before the values that it keeps
		if dates.Outlasts(end, c.Expiry) {
			c.Expiry = end
		}
	}
	c.SortFields()
	p.Command = c
	return nil
}

func (r *run) audit(action, outcome string, people []*person) error {
	entry := r.entry
	entry.Action, entry.Outcome, entry.Asked = action, outcome, len(people)
	if action == audittrail.ActionRevert {
		entry.Fields = r.fieldsOf(people...)
	}
	return r.Gate.Trail.Write(context.Background(), &entry, listedIDs(people))
}

func (r *run) fieldsOf(people ...*person) []string {
	var fields policy.Fields
	for _, p := range people {
		for _, v := range p.Values {
			fields.Add(v.Field.Number)
		}
	}
	return r.rules.Names(fields)
}

func listedIDs(people []*person) (ids []cloakroom.Pseudonym) {
	for _, p := range people {
		ids = append(ids, p.listed)
	}
	return ids
}

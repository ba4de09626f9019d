package revert

import (
	"context"
	"crypto/rand"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/dates"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/audittrail"
	"cloakroom/node/internal/policy"
	"cloakroom/node/internal/subjects/internal/expiry"
	"cloakroom/node/internal/subjects/internal/write"
	"cloakroom/node/record"
)

// applier carries the decisions out.
type applier struct {
	*call
	people   []*person      // sorted by shard
	searched time.Time      // the decisions know the audit logs up to here
	release  []write.Holder // people who await erasure, and have a value that a listed person gets back
}

// records is what writing a person needs besides the decision.
type records struct {
	links    []command.Link                   // from the backup, for a person who was wiped
	expiries map[cloakroom.RecordToken]uint32 // of the current values that have not expired
	expired  bool
	older    policy.Fields           // those that come from an earlier backup than the subject
	vacate   []cloakroom.RecordToken // the unique fields that are cleared before any is written
	command  command.Command

	losesValue bool // the revert gives their unique value to another person, which marks them
}

func (a *applier) apply(ctx context.Context) error {
	for _, p := range a.people {
		p.skip(sysapi.SkipErased, p.ledger.has)
	}
	return runSteps(ctx, a.excludeTaken, a.prepareAll, a.releaseValues, a.writeValues, a.cancelErasures)
}

// releaseValues removes the unique values in a.release from their holders. If that fails for a value, writing it fails later.
func (a *applier) releaseValues(ctx context.Context) error {
	for _, h := range a.release {
		id, err := a.Records.IDOf(cloakroom.SubjectField, h.Subject)
		if err != nil {
			return err
		}
		holder, err := a.Store.Find(ctx, a.rules, nil, id)
		if err == nil {
			err = a.audit("unique-takeover", "intent", []*person{{listed: id}})
		}
		if err == nil {
			err = a.audit("unique-takeover", problem.Outcome(a.Store.Release(ctx, id, holder.Record.Version, &h.Field)), []*person{{listed: id}})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// prepareAll runs before releaseValues, which changes the versions that it expects.
func (a *applier) prepareAll(ctx context.Context) error {
	for _, p := range a.people {
		// Expired unique values are cleared first. Otherwise reserving them would change the version that the write expects.
		for _, v := range p.values {
			if _, lives := p.expiries[v.Token]; v.Field.Unique && !lives && !p.head.IsZero() {
				p.vacate = append(p.vacate, v.Token)
			}
		}
	}
	for people := range batches(a.people, func(p *person) bool { return len(p.vacate) > 0 || p.expired && p.changes() }) {
		if err := a.prepare(ctx, people); err != nil {
			return err
		}
	}
	return nil
}

func (a *applier) writeValues(ctx context.Context) error {
	rewrapper := a.Records.Rewrapper()
	for people := range batches(a.people, (*person).changes) {
		for _, p := range people {
			if err := a.draft(p, rewrapper); err != nil {
				return err
			}
		}
		if err := a.audit(audittrail.ActionRevert, "intent", people); err != nil {
			return err
		}
		errs, err := a.Restore(ctx, a.rules, restored(people))
		if err != nil {
			return a.auditFailure(audittrail.ActionRevert, people, err)
		}
		for i, p := range people {
			if errs[i] != nil {
				p.skip(sysapi.SkipFailed, nil) // a lasting cause, such as a new hold, gets its own reason in the next run
			}
		}
		if err := a.audit(audittrail.ActionRevert, "ok", slices.DeleteFunc(people, func(p *person) bool { return !p.changes() })); err != nil {
			return err
		}
		for _, err := range errs {
			if err != nil {
				a.Logger.Warn("a revert could not write some people", "error", err)
				break // one warning for each batch
			}
		}
	}
	return nil
}

// command returns a command that expects the version which p's previous command sets. So if the shard refuses one of
// them, it refuses all later ones.
func (a *applier) command(p *person, kind command.Kind) command.Command {
	c := command.Command{Kind: kind, Flags: command.HasExpected, Expected: p.head.Version, Subject: p.Token, SchemaEpoch: a.rules.View.Schema.Epoch}
	_, _ = rand.Read(c.Version[:]) // never fails
	p.head.Version = c.Version
	return c
}

// prepare gives expired people another hour, so that the shard accepts the conditional write of their values. It also clears the
// unique fields in each person's vacate list. If it succeeds, the outcome of that write is also its own.
func (a *applier) prepare(ctx context.Context, people []*person) error {
	var commands []command.Command
	for _, p := range people {
		if p.expired {
			c := a.command(p, command.Release)
			c.Expiry = dates.UnixAfter(a.Cluster.LatestNow(), time.Hour)
			commands = append(commands, c)
		}
		c := a.command(p, command.Merge)
		for _, token := range p.vacate {
			c.Fields = append(c.Fields, command.Field{Token: token})
		}
		c.SortFields()
		c.Fields = slices.CompactFunc(c.Fields, func(a, b command.Field) bool { return a.Token == b.Token })
		commands = append(commands, c)
	}
	if err := a.audit(audittrail.ActionRevert, "intent", people); err != nil {
		return err
	}
	if _, _, err := a.Cluster.Propose(ctx, people[0].Shard, commands); err != nil {
		return a.auditFailure(audittrail.ActionRevert, people, err)
	}
	return nil
}

// draft makes the command that writes p's values, with their original dates, under the current key.
func (a *applier) draft(p *person, rewrapper *record.Rewrapper) (err error) {
	wiped := p.head.IsZero()
	c := a.command(p, command.Put)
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
	for _, v := range p.values {
		field := command.Field{Token: v.Token}
		if v.Encrypted != nil {
			if field.Record, err = rewrapper.Append(nil, &v.Token, v.Encrypted); err != nil {
				return err
			}
			expiry.NoteDue(&c, v.Field.ExpiryOf(&v.Header), a.Now())
		}
		c.Fields = append(c.Fields, field)
		delete(p.expiries, v.Token)
		if v.Encrypted != nil && p.older.Has(v.Field.Number) { // the subject's expiry comes from a later backup
			p.expiries[v.Token] = v.Header.Expiry
		}
	}
	for _, end := range p.expiries { // the subject must not expire before the values that it keeps
		if dates.Outlasts(end, c.Expiry) {
			c.Expiry = end
		}
	}
	c.SortFields()
	p.command = c
	return nil
}

func (a *applier) audit(action, outcome string, people []*person) error {
	entry := a.entry
	entry.Action, entry.Outcome, entry.Asked = action, outcome, len(people)
	if action == audittrail.ActionRevert {
		entry.Fields = a.fieldsOf(people...)
	}
	return a.Gate.Trail.Write(context.Background(), &entry, listedIDs(people))
}

// auditFailure records the end of a step that has failed with err, and returns err. The outcome is unknown, because
// the step may have changed some of the people. So the next revert still finishes it.
func (a *applier) auditFailure(action string, people []*person, err error) error {
	_ = a.audit(action, problem.Outcome(cloakroom.ErrOutcomeUnknown), people) // the revert fails anyway
	return err
}

func listedIDs(people []*person) (ids []cloakroom.Pseudonym) {
	for _, p := range people {
		ids = append(ids, p.listed)
	}
	return ids
}

package revert

import (
	"cmp"
	"context"
	"slices"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/policy"
	"cloakroom/node/internal/subjects/internal/access"
	"cloakroom/node/internal/subjects/internal/flags"
	"cloakroom/node/internal/subjects/internal/store"
)

// fillAnswer gives each row its person's result. It includes the successors who have given a source back in an earlier run.
func (c *call) fillAnswer(ctx context.Context, people []*person) error {
	var replaced map[cloakroom.RecordToken][]cloakroom.RecordToken
	if c.order.TakeBack {
		replaced = c.Replaced()
	}
	listed := byToken(people)
	c.answer.People = make([]sysapi.RevertedPerson, len(c.order.People))
	for _, p := range people {
		p.noteLosses()
		c.noteOutdated(p)
		if err := c.noteNotCopied(ctx, p, replaced[p.Token], listed); err != nil {
			return err
		}
		for row, domain := range p.domains {
			result := &c.answer.People[row]
			*result = sysapi.RevertedPerson{ID: c.order.People[row].ID, Fields: c.fieldsOf(p), Cancelled: p.cancel && !p.replaced, TakenBack: p.takesBack, Skipped: p.skipped}
			if c.order.DryRun {
				continue
			}
			ids, err := c.PseudonymsIn(ctx, cmp.Or(domain, p.old.Domain), replaced[p.Token])
			if err != nil {
				return err
			}
			for _, id := range ids {
				result.TakenFrom = append(result.TakenFrom, id.String())
			}
		}
	}
	return nil
}

// noteLosses reports the sources and unique values that p lacks after the revert.
func (p *person) noteLosses() {
	if !p.listsLoss() || p.staysHidden() || p.replaced || p.skipped[sysapi.SkipSecondErased] != nil {
		return
	}
	if !p.takesBack && (p.logins.lost || p.head.SignUp&command.SourcesTaken != 0) {
		p.note(sysapi.SkipLinksLost)
	}
	restored := slices.ContainsFunc(p.values, func(v store.Value) bool { return v.Field.Unique && v.Encrypted != nil })
	if p.head.SignUp&command.ValueTaken != 0 && !restored && (!p.takesBack || len(p.gets) == 0) {
		p.note(sysapi.SkipValueTaken)
	}
}

// noteOutdated names the fields that p has lost with the take-back, because they were erased on a successor.
func (c *call) noteOutdated(p *person) {
	for _, name := range c.rules.Names(p.logins.outdated) {
		if p.takesBack && !slices.Contains(p.skipped[sysapi.SkipErased], name) {
			p.note(sysapi.SkipErased, name)
		}
	}
}

// noteNotCopied names the fields in which p's successors have another value than p, which their erasure will remove.
func (c *call) noteNotCopied(ctx context.Context, p *person, successors []cloakroom.RecordToken, listed map[cloakroom.RecordToken]*person) error {
	for _, s := range p.logins.successors {
		if c.order.DryRun && p.takesBack {
			successors = append(successors, s.Token)
		}
	}
	var fields policy.Fields
	for _, token := range successors {
		s, err := c.Flags.ByToken(ctx, token)
		for i := 0; i < len(c.rules.Live) && err == nil; i++ {
			f, lacks := c.rules.ByNumber[c.rules.Live[i]], false
			if lacks, err = c.lacksValue(ctx, p, &s, f); lacks && (listed[token] == nil || !listed[token].isDamaged(f.Name)) {
				fields.Add(f.Number)
			}
		}
		if err != nil {
			return err
		}
	}
	if names := c.rules.Names(fields); len(names) > 0 {
		p.note(sysapi.SkipNotCopied, names...)
	}
	return nil
}

// lacksValue reports whether a successor has a value that p does not have after the revert.
func (c *call) lacksValue(ctx context.Context, p *person, successor *flags.Person, f *access.Field) (bool, error) {
	_, theirs, err := c.ReadValue(ctx, successor, f)
	if err != nil || theirs.Encrypted == nil {
		return false, err
	}
	_, own, err := c.ReadValue(ctx, &flags.Person{Subject: store.Subject{ID: p.id}, Slot: c.Records.Slot(p.id)}, f)
	if i := slices.IndexFunc(p.values, func(v store.Value) bool { return v.Field == f }); i >= 0 && c.order.DryRun {
		own = p.values[i]
	}
	if err != nil || own.Encrypted == nil {
		return !c.order.DryRun || !slices.Contains(p.gets, f), err
	}
	same, err := c.SameValue(ctx, &own, &theirs)
	return !same, err
}

func (c *call) fieldsOf(people ...*person) []string {
	var fields policy.Fields
	for _, p := range people {
		for _, v := range p.values {
			fields.Add(v.Field.Number)
		}
	}
	return c.rules.Names(fields)
}

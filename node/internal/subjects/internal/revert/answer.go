package revert

import (
	"slices"

	"cloakroom/cluster/command"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/policy"
	"cloakroom/node/internal/subjects/internal/store"
)

// fillAnswer gives each row its person's result.
func (c *call) fillAnswer(people []*person) {
	c.answer.People = make([]sysapi.RevertedPerson, len(c.order.People))
	for _, p := range people {
		p.noteLosses()
		for _, row := range p.rowNumbers {
			c.answer.People[row] = sysapi.RevertedPerson{
				ID:        c.order.People[row].ID,
				Fields:    c.fieldsOf(p),
				Cancelled: p.cancel,
				Skipped:   p.skipped,
			}
		}
	}
}

// noteLosses reports the sources and unique values that a marked person, whom staff have brought back, still lacks.
func (p *person) noteLosses() {
	if !p.listsLoss() || p.staysHidden() {
		return
	}
	if p.head.SignUp&command.SourcesTaken != 0 {
		p.note(sysapi.SkipLinksLost)
	}
	restored := slices.ContainsFunc(p.values, func(v store.Value) bool { return v.Field.Unique && v.Encrypted != nil })
	if p.head.SignUp&command.ValueTaken != 0 && !restored {
		p.note(sysapi.SkipValueTaken)
	}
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

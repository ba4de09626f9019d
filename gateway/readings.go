package gateway

import (
	"encoding/json/jsontext"
	"maps"
	"slices"

	"cloakroom"
	"cloakroom/client"
)

// fieldSet has one bit for each of readings.fields.
type fieldSet uint64

const _ fieldSet = 1<<cloakroom.MaxFields - 1 // compiles only while the fields of any request fit

// readings tracks one resolve request while the reader rules are tried in turn: which fields of each person are still open.
type readings struct {
	fields []string  // of the request, sorted and each once
	list   []reading // one for each id as the request spelt it, so a person may have several
	seen   map[string]bool
}

type reading struct {
	spelling string
	id       cloakroom.Pseudonym
	values   client.Fields // nil until a rule has found the person
	wanted   fieldSet      // the fields that no rule has answered yet
	// The fields that a rule could not answer, by cause. They count only if no later rule answers them.
	overBudget, unavailable fieldSet
}

func newReadings(fields []string, ids int) *readings {
	return &readings{union(fields), make([]reading, 0, ids), make(map[string]bool, ids)}
}

func (p *readings) add(spelling string, id cloakroom.Pseudonym) {
	if !p.seen[spelling] {
		p.seen[spelling] = true
		p.list = append(p.list, reading{spelling: spelling, id: id, wanted: 1<<len(p.fields) - 1})
	}
}

// setOf returns the set of some fields of the request.
func (p *readings) setOf(fields []string) (set fieldSet) {
	for _, field := range fields {
		set |= 1 << slices.Index(p.fields, field)
	}
	return set
}

// record adds the answer for some fields. It keeps and may change the maps of result.
func (p *readings) record(result *client.Resolved, fields fieldSet) {
	missing, overBudget, unavailable := idSet(result.Missing), idSet(result.OverBudget), idSet(result.Unavailable)
	for i := range p.list {
		r := &p.list[i]
		values, found := result.Subjects[r.id]
		if r.values == nil {
			r.values = values
		} else {
			maps.Copy(r.values, values)
		}
		switch {
		case found && len(result.Withheld) > 0:
			open := fields & p.setOf(withheld(result, r.id, p.fields))
			r.wanted &^= fields &^ open
			r.unavailable |= open
		case found || missing[r.id]:
			r.wanted &^= fields
		case overBudget[r.id]:
			r.overBudget |= fields
		case unavailable[r.id]:
			r.unavailable |= fields
		}
	}
}

// withheld returns those of fields that a person may have, although result lacks them.
func withheld(result *client.Resolved, id cloakroom.Pseudonym, fields []string) []string {
	return slices.DeleteFunc(slices.Clone(fields), func(name string) bool {
		_, has := result.Subjects[id][name]
		return has || !slices.Contains(result.Withheld, name) && !slices.Contains(result.Withheld, "*")
	})
}

func idSet(ids []cloakroom.Pseudonym) map[cloakroom.Pseudonym]bool {
	set := make(map[cloakroom.Pseudonym]bool, len(ids))
	for _, id := range ids {
		set[id] = true
	}
	return set
}

// MarshalJSONTo writes the values of the people who were found. Encoding nested maps would take a quarter of the gateway's time.
func (p *readings) MarshalJSONTo(e *jsontext.Encoder) (err error) {
	write := func(token jsontext.Token) { // does nothing after a failure
		if err == nil {
			err = e.WriteToken(token)
		}
	}
	write(jsontext.BeginObject)
	for _, r := range p.list {
		if r.values == nil {
			continue
		}
		write(jsontext.String(r.spelling))
		write(jsontext.BeginObject)
		for _, field := range p.fields {
			value, has := r.values[field]
			if !has {
				continue
			}
			write(jsontext.String(field))
			if value.IsText() {
				write(jsontext.String(value.Text()))
			} else if err == nil {
				err = e.WriteValue(jsontext.Value(value.Text()))
			}
		}
		write(jsontext.EndObject)
	}
	write(jsontext.EndObject)
	return err
}

type resolveAnswer struct {
	Subjects    *readings          `json:"subjects"`
	Missing     []string           `json:"missing"`
	Unavailable []string           `json:"unavailable,omitempty"`
	OverBudget  []string           `json:"over_budget,omitempty"`
	Invalid     []client.InvalidID `json:"invalid,omitzero"`
}

// listUnanswered fills Missing, Unavailable and OverBudget, after all rules were asked.
func (a *resolveAnswer) listUnanswered() {
	for _, r := range a.Subjects.list {
		switch {
		case r.wanted&r.unavailable != 0:
			a.Unavailable = append(a.Unavailable, r.spelling)
		case r.wanted&r.overBudget != 0:
			a.OverBudget = append(a.OverBudget, r.spelling)
		case r.values == nil:
			a.Missing = append(a.Missing, r.spelling)
		}
	}
	slices.Sort(a.Missing)
	slices.Sort(a.Unavailable)
	slices.Sort(a.OverBudget)
}

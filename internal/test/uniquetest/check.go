package uniquetest

import (
	"fmt"
	"math"
)

// holding is a time in which a person certainly had a value: from the answer to a write until the call of the next.
type holding struct {
	id, value   string
	from, until int64 // steps
	restored    bool
}

// hold notes that a person has a value from now on.
func (r *Race) hold(p *person, value string) {
	p.holding = &holding{id: p.id, value: value, from: r.steps.Add(1), until: math.MaxInt64}
	r.holdings = append(r.holdings, p.holding)
}

// Given returns how many writes have given a person a value.
func (r *Race) Given() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.holdings)
}

// Restored begins a new history with the people that a restore has brought back, and lets the writers ask for the old
// values again. Restored people may share a value, but nobody else may get it. It returns false if it could not read them.
func (r *Race) Restored() (ok bool) {
	values, ok := r.readValues()
	if !ok {
		return false
	}
	r.refusals.Store(0)
	r.holdings = nil
	for _, p := range r.people {
		p.holding = nil
		if value := values[p.id]; value != "" {
			r.hold(p, value)
			p.holding.restored = true
		}
	}
	return true
}

// Check reads all people, and returns what went wrong. No writer may be running. It returns false if it could not read them.
func (r *Race) Check() (faults []string, ok bool) {
	before, ok := r.readValues()
	if !ok {
		return nil, false
	}
	moment := r.steps.Add(1)
	after, ok := r.readValues()
	if !ok {
		return nil, false
	}
	faults = append(faults, r.faults...)
	all := append([]*holding(nil), r.holdings...)
	for _, p := range r.people {
		value := after[p.id]
		switch {
		case p.holding != nil && p.holding.value != value:
			faults = append(faults, fmt.Sprintf("%s has lost %s", p.id, p.holding.value))
		case p.holding == nil && value != "" && value == before[p.id]: // a write without an answer may land between the reads
			all = append(all, &holding{id: p.id, value: value, from: moment, until: moment + 1})
		}
	}
	return append(faults, duplicates(all)...), true
}

// duplicates describes the holdings of one value that overlap.
func duplicates(all []*holding) (faults []string) {
	byValue := map[string][]*holding{}
	for _, h := range all {
		for _, other := range byValue[h.value] {
			if h.from < other.until && other.from < h.until && !(h.restored && other.restored) {
				faults = append(faults, fmt.Sprintf("%s is held twice, by %s and %s", h.value, other.id, h.id))
			}
		}
		byValue[h.value] = append(byValue[h.value], h)
	}
	return faults
}

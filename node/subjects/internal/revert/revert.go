// Package revert gives chosen people their values back from backups, in the running cluster. [Reverter.Revert] takes
// these steps, of which only the last changes a person:
//
//	find      turn the listed pseudonyms into people
//	choose    decide from which backup each of their records comes
//	read      check each whole backup, and keep those records
//	compare   read their current records and versions, and note the fields that differ
//	history   ask the audit logs who else has written these people
//	erasures  decide which scheduled erasures to cancel, and which sources to take back
//	exclude   drop the fields that others have written or erased, and the unique values that others have
//	apply     write the rest if the versions still hold, cancel the erasures, and take the sources back
//
// Values are decrypted only into guarded memory. The package keeps no state between calls.
package revert

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"slices"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/internal/backup"
	"cloakroom/internal/collector"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
	"cloakroom/node/audit"
	"cloakroom/node/audittrail"
	"cloakroom/node/subjects/internal/access"
	"cloakroom/node/subjects/internal/flags"
	"cloakroom/node/subjects/internal/store"
	"cloakroom/node/subjects/internal/takeback"
	"cloakroom/node/subjects/internal/write"
)

const (
	maxOrderBytes = 32 << 20
	stepTimeout   = 2 * time.Minute
)

// Reverter reverts people. It is safe for concurrent use.
type Reverter struct {
	takeback.Mover
	// Cancel cancels scheduled erasures, and returns the result for each person.
	Cancel func(ctx context.Context, ids []cloakroom.Pseudonym) ([]store.Cancellation, error)
}

// run is the state of one call.
type run struct {
	Reverter
	order    sysapi.RevertOrder
	entry    audit.Entry
	rules    *access.Rules
	people   []*person                  // sorted by shard
	domains  []cloakroom.Domain         // of each row's pseudonym
	sent     []sysapi.RevertBackup      // the backups in the request, the oldest first
	backups  []*backup.Archive          // one for each of sent; nil if its key is retired
	from     map[cloakroom.Token]int    // the number of the backup from which each of the people's records comes
	old      map[cloakroom.Token][]byte // those records
	searched time.Time                  // when readHistory began
	release  []write.Holder             // people who await erasure, and have a value that a listed person gets back
	answer   sysapi.Reverted
}

// person is somebody whom the list names, maybe in several rows or by several pseudonyms.
type person struct {
	write.Restored
	id, listed  cloakroom.Pseudonym // the first pseudonym, and one from the list
	rows        []int
	head, old   command.SubjectRecord      // now and in the backup; zero if there is none
	links       []command.Link             // from the backup, for a person who was wiped
	expiries    map[cloakroom.Token]uint32 // of the current values that have not expired
	vacate      []cloakroom.Token          // the unique fields that are cleared before any is written
	equal       []store.Value              // the listed fields that are as in the backup
	expired     bool
	first, last time.Time // of the damage
	history     audittrail.History
	result      sysapi.RevertedPerson

	scheduled   bool            // a row lists a scheduled erasure
	takenOver   bool            // a row lists the takeover of a source
	erasure     *directory.Flag // the scheduled erasure before the revert, or nil
	cancel      bool
	successors  []flags.Person // the people whom their lost sources have created
	lostSources bool           // they have lost a source, and the cluster has recorded that
	takesBack   bool
	gets        []*access.Field // the unique fields whose values a successor gives back
	replaced    bool            // the person is a successor of another, who takes a source back
}

// Revert serves a request whose body lists the people to revert, followed by the backups. entry names the authorized caller.
func (rv Reverter) Revert(ctx context.Context, entry audit.Entry, body io.Reader) (sysapi.Reverted, error) {
	r, in := &run{Reverter: rv, entry: entry, rules: rv.Access.Rules()}, &io.LimitedReader{R: body, N: maxOrderBytes}
	lines := bufio.NewReader(in)
	if err := r.readOrder(lines); err != nil {
		return r.answer, err
	}
	defer collector.Run() // opening the backup and searching the audit log leave copies of keys on the heap
	read := func(context.Context) error { return r.read(io.MultiReader(lines, body)) }
	steps := []func(context.Context) error{r.find, r.choose, read, r.compare, r.readHistory, r.excludeErased, r.planCancels, r.planTakeBacks, r.excludeChanged, r.excludeTaken}
	if !r.order.DryRun {
		defer r.Cluster.AnnounceUndo(ctx)
		// Check the ledger again: an erasure reaches it after its shard, so one that was under way may have its row only now.
		steps = append(steps, r.requireApproval, r.excludeErased, r.releaseValues, r.writeValues, r.cancelErasures)
	}
	for _, step := range steps {
		ctx, cancel := context.WithTimeout(ctx, stepTimeout)
		err := step(ctx)
		cancel()
		if err != nil {
			return r.answer, err
		}
	}
	if r.order.DryRun || !r.order.TakeBack {
		r.fillAnswer()
		return r.answer, nil
	}
	if err := r.takeBack(ctx); err != nil {
		return r.answer, err
	}
	r.fillAnswer()
	return r.answer, r.pair(ctx)
}

func (r *run) fillAnswer() {
	r.noteLosses()
	r.answer.People = make([]sysapi.RevertedPerson, len(r.order.People))
	for _, p := range r.people {
		p.result.Fields, p.result.Cancelled, p.result.TakenBack = r.fieldsOf(p), p.cancel && !p.replaced, p.takesBack
		for _, row := range p.rows {
			r.answer.People[row] = p.result
			r.answer.People[row].ID = r.order.People[row].ID
		}
	}
}

func (r *run) readOrder(body *bufio.Reader) error {
	line, err := body.ReadBytes('\n')
	decoder := json.NewDecoder(bytes.NewReader(line))
	decoder.DisallowUnknownFields()
	if err != nil || decoder.Decode(&r.order) != nil || len(r.order.People) == 0 || len(r.order.People) > sysapi.MaxReverted {
		return problem.Malformed("the body must begin with one line of JSON that lists 1 to 20,000 people")
	}
	switch view := r.rules.View; {
	case !view.Features().Revert():
		return cloakroom.Because(cloakroom.ErrState, "a revert needs level 4: update every node, then run 'cloakroom settings set level 4'")
	case view.AwaitsAcceptance():
		return cloakroom.Because(cloakroom.ErrState, "the cluster stores no value until its restore is accepted")
	case r.order.TakeBack && !view.Features().TakeBack():
		return cloakroom.Because(cloakroom.ErrState, "--take-back needs level 5: update every node, then run 'cloakroom settings set level 5'")
	}
	return r.checkParts()
}

func (r *run) find(ctx context.Context) error {
	byID := map[cloakroom.Pseudonym]*person{}
	for row, d := range r.order.People {
		id, err := cloakroom.ParsePseudonym([]byte(d.ID))
		if err != nil || d.First.IsZero() || d.Last.Before(d.First) {
			return problem.Malformed("each row of the list needs a pseudonym, and the times of the first and the last change")
		}
		if slices.ContainsFunc(d.Fields, func(name string) bool {
			return r.rules.Field([]byte(name)) == nil && r.rules.RetiredField([]byte(name)) == nil
		}) {
			return problem.Malformed("the list names a field that the schema does not have")
		}
		f, err := r.Store.Find(ctx, r.rules, nil, id)
		if err != nil {
			return err
		}
		p := byID[f.ID]
		if p == nil {
			p = &person{id: f.ID, listed: id, head: f.Record, first: d.First}
			p.Position = store.Position{Shard: r.rules.View.ShardOf(r.Records.Slot(f.ID))}
			if p.Token, err = r.Records.Token(cloakroom.SubjectField, f.ID); err != nil {
				return err
			}
			byID[f.ID], r.people = p, append(r.people, p)
		}
		p.rows, r.domains = append(p.rows, row), append(r.domains, f.Domain)
		if d.First.Before(p.first) {
			p.first = d.First
		}
		if d.Last.After(p.last) {
			p.last = d.Last
		}
	}
	slices.SortStableFunc(r.people, func(a, b *person) int { return cmp.Compare(a.Shard, b.Shard) })
	return nil
}

// lists reports whether one of p's rows in the order satisfies match, or names neither actions nor fields.
func (r *run) lists(p *person, match func(*sysapi.Damage) bool) bool {
	return slices.ContainsFunc(p.rows, func(row int) bool {
		d := &r.order.People[row]
		return len(d.Actions) == 0 && len(d.Fields) == 0 || match(d)
	})
}

// listsField reports whether the order asks for p's field. It asks for all fields of somebody who was wiped or lost.
func (r *run) listsField(p *person, name string) bool {
	return p.head.IsZero() || r.lists(p, func(d *sysapi.Damage) bool { return hasName(d.Fields, name) })
}

// namesField and namesAction report whether one of p's rows has that name.
func (r *run) namesField(p *person, name string) bool {
	return slices.ContainsFunc(p.rows, func(row int) bool { return hasName(r.order.People[row].Fields, name) })
}

func (r *run) namesAction(p *person, name string) bool {
	return slices.ContainsFunc(p.rows, func(row int) bool { return hasName(r.order.People[row].Actions, name) })
}

// hasName reports whether a list from the audit log has a field or an action. It ignores the number that a retired field's name
// may have gained since, and the "?" that marks an unknown outcome.
func hasName(list []string, name string) bool {
	name, _, _ = strings.Cut(name, ".")
	return slices.ContainsFunc(list, func(s string) bool { return s == name || s == name+"?" || strings.HasPrefix(s, name+".") })
}

// note adds a reason to the result.
func (p *person) note(reason string, fields ...string) {
	if p.result.Skipped == nil {
		p.result.Skipped = map[string][]string{}
	}
	p.result.Skipped[reason] = append(append([]string{}, p.result.Skipped[reason]...), fields...)
}

// skip leaves the chosen fields as they are. nil chooses all.
func (p *person) skip(reason string, chosen func(store.Value) bool) {
	p.Values = slices.DeleteFunc(p.Values, func(v store.Value) bool {
		if chosen != nil && !chosen(v) {
			return false
		}
		p.note(reason, v.Field.Name)
		return true
	})
}

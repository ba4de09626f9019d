// Package takeback gives a person the sources and unique values back that they have lost while they awaited erasure. The
// people whom those sources have created since, their successors, are then scheduled for erasure.
//
// [Mover.Plan] changes nothing. [Mover.Run] plans again and acts, and a repeated call does whichever steps are missing.
// The package checks no rights and asks for no approval. It keeps no state between calls.
package takeback

import (
	"context"
	"encoding/binary"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/dates"
	"cloakroom/node/internal/subjects/internal/flags"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/node/internal/subjects/internal/write"
	"cloakroom/node/record"
)

// The refusals of a plan.
var (
	ErrLeft = cloakroom.Because(cloakroom.ErrConflict,
		"the login has created a second person, who is erased or awaits erasure, so the customer may want to be erased. If that was a mistake too, cancel it first: 'cloakroom erase --pending' lists it")
	ErrOtherPerson = cloakroom.Because(cloakroom.ErrConflict, "the login belongs to another person")
	ErrExpired     = cloakroom.Because(cloakroom.ErrConflict, "the person has expired or is lost: 'cloakroom backup revert --take-back' restores them first")

	errFurtherSources = cloakroom.Because(cloakroom.ErrConflict, "the login belongs to a second person, who has further logins")
	errHasIssuer      = cloakroom.Because(cloakroom.ErrConflict, "the person has another login of that issuer by now")
	errRestored       = cloakroom.Because(cloakroom.ErrUnavailable, "the cluster stores no value until its restore is accepted")
)

// Mover takes sources back. It is safe for concurrent use.
type Mover struct {
	*write.Writer
	// Tie makes one attempt to tie the source with that handle to a person.
	Tie func(ctx context.Context, id cloakroom.Pseudonym, handle cloakroom.RecordToken, issuer record.IssuerTag) error
	// AcceptGaps is set if an operator has accepted the gaps in the audit logs.
	AcceptGaps bool
}

// LostSource is a source that a person has lost.
type LostSource struct {
	Handle cloakroom.RecordToken
	Issuer record.IssuerTag
}

// Plan says what taking a person's sources back would do.
type Plan struct {
	flags.Person
	Sources    []LostSource   // empty if there is nothing to take back
	Successors []flags.Person // also the erased ones; those who have a source now come first
	// Refusal says why the sources cannot move. It ignores successors who have left; see [flags.Manager.HasLeft].
	Refusal error
}

// Plan finds the sources that a person has lost, and who has them.
func (m Mover) Plan(ctx context.Context, id cloakroom.Pseudonym) (p Plan, err error) {
	if p.Person, err = m.Flags.ByID(ctx, id); err != nil || p.Record.Erased {
		return p, err
	}
	if p.Successors, err = m.Flags.Named(ctx, &p.Person, directory.Successor); err != nil {
		return p, err
	}
	for _, f := range m.Flags.OfKind(&p.Person, directory.TakenSource) {
		source := LostSource{Handle: cloakroom.RecordToken(f.First)}
		binary.BigEndian.PutUint64(source.Issuer[:], f.Issuer)
		if err := m.addSource(ctx, &p, source); err != nil {
			return p, err
		}
	}
	if len(p.Sources) == 0 { // the person has them again, so the successors no longer stand for this person
		return Plan{Person: p.Person}, nil
	}
	return p, m.check(ctx, &p)
}

// addSource adds a source to the plan, unless it leads to the person.
func (m Mover) addSource(ctx context.Context, p *Plan, source LostSource) error {
	t, err := m.Store.Follow(ctx, store.Linearizable, source.Handle)
	held := t.Known || t.AwaitsErasure
	if err != nil || held && t.ID == p.ID {
		return err
	}
	p.Sources = append(p.Sources, source)
	switch {
	case m.Store.MayBeLost(&t):
		p.Refusal = store.ErrMayBeLost
	case m.Cluster.Directory().Flags.Has(m.Records.HandleSlot(t.Handle), t.Handle, directory.SourceBlock):
		p.Refusal = cloakroom.ErrBlocked
	}
	if !held {
		return nil
	}
	others := slices.DeleteFunc(slices.Clone(p.Successors), func(s flags.Person) bool { return s.ID == t.ID })
	if t.Forward != nil && len(others) == len(p.Successors) { // the source was tied to somebody who existed without it
		p.Refusal = ErrOtherPerson
		return nil
	}
	holder, err := m.Flags.ByID(ctx, t.ID)
	p.Successors = append([]flags.Person{holder}, others...)
	return err
}

// check sets the refusals that replacing a source has too.
func (m Mover) check(ctx context.Context, p *Plan) error {
	for i, person := range append([]flags.Person{p.Person}, p.Successors...) {
		if person.Record.Erased {
			continue
		}
		sources, err := m.Store.SourcesOf(ctx, &person.Subject)
		if err != nil {
			return err
		}
		for _, has := range sources {
			if i == 0 && slices.ContainsFunc(p.Sources, func(s LostSource) bool { return s.Issuer == has.Issuer && s.Handle != has.Handle }) {
				p.Refusal = errHasIssuer
			} else if i > 0 && !slices.ContainsFunc(p.Sources, func(s LostSource) bool { return s.Handle == has.Handle }) {
				p.Refusal = errFurtherSources
			}
		}
		if person.Record.Held || m.Flags.Held(&person) {
			p.Refusal = cloakroom.ErrHeld
		}
	}
	if p.Refusal == nil && (p.Record.IsZero() || dates.Passed(p.Record.Expiry, p.Time)) {
		p.Refusal = ErrExpired
	}
	if m.Cluster.Directory().AwaitsAcceptance() {
		p.Refusal = errRestored
	}
	return nil
}

// Err returns the reason why the plan cannot run, or nil.
func (m Mover) Err(p *Plan) error {
	if found := m.Consult(&p.Person, Others{Successors: p.Successors}); len(found.Left) > 0 {
		return ErrLeft
	}
	return p.Refusal
}

// Replaced returns the record tokens of the successors who have given a source back and still await erasure, by the record token
// of the person who has got it. It goes through all flags.
func (m Mover) Replaced() map[cloakroom.RecordToken][]cloakroom.RecordToken {
	replaced := map[cloakroom.RecordToken][]cloakroom.RecordToken{}
	for f := range m.Cluster.Directory().Flags.All() {
		if first := cloakroom.RecordToken(f.First); f.Kind == directory.ScheduledErasure && f.First != (directory.ID{}) {
			replaced[first] = append(replaced[first], cloakroom.RecordToken(f.Token))
		}
	}
	return replaced
}

// PseudonymsIn returns the pseudonyms that the people with these record tokens have in a domain.
func (m Mover) PseudonymsIn(ctx context.Context, domain cloakroom.Domain, people []cloakroom.RecordToken) (ids []cloakroom.Pseudonym, _ error) {
	for _, token := range people {
		person, err := m.Store.FindToken(ctx, token)
		if err != nil {
			return nil, err
		}
		id, has, err := m.Store.PseudonymWhere(ctx, &person, func(d cloakroom.Domain) bool { return d == domain })
		if err != nil {
			return nil, err
		} else if has {
			ids = append(ids, id)
		}
	}
	return ids, nil
}

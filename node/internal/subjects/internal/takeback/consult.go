package takeback

import (
	"context"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/dates"
	"cloakroom/node/internal/audittrail"
	"cloakroom/node/internal/policy"
	"cloakroom/node/internal/subjects/internal/flags"
	"cloakroom/node/internal/subjects/internal/store"
)

var errLogMissing = cloakroom.Because(cloakroom.ErrUnavailable,
	"a node does not answer, and only its audit log can tell whether a value is newer than the erasure of its field: "+
		"start or remove that node, and repeat this call")

// Others are the further records that may belong to the same customer as a first person.
type Others struct {
	Successors []flags.Person // they have, or have had, a login that is the first person's
	Takers     []flags.Person // see [flags.Manager.Takers]; they may be other customers
}

// Findings is what the flags and the ledger of a customer's records mean for a move or an undo between them.
type Findings struct {
	// Left has the record tokens of the successors who are erased, or await an erasure that no take-back has scheduled.
	Left []cloakroom.RecordToken
	// TakerErased says that somebody who has taken a unique value is erased.
	TakerErased bool
	// Carry has the restrictions and objections of each successor, as flags of the first person.
	Carry map[cloakroom.RecordToken][]directory.Flag

	receipts map[cloakroom.RecordToken]receipts // of the first person and of each successor
	latest   receipts                           // the latest among those
}

// receipts says when each field was last erased with a receipt, in unix milliseconds.
type receipts = map[cloakroom.FieldNumber]int64

// Consult reads the flags and the ledger of a person and their other records. Every cancellation, take-back, replacement
// and revert decides by its result. It asks no other node, so the caller first waits for the view that it needs.
func (m Mover) Consult(first *flags.Person, others Others) Findings {
	found := Findings{
		Carry:    map[cloakroom.RecordToken][]directory.Flag{},
		receipts: map[cloakroom.RecordToken]receipts{},
		latest:   receipts{},
	}
	found.TakerErased = slices.ContainsFunc(others.Takers, func(p flags.Person) bool { return p.Record.Erased })
	for _, s := range others.Successors {
		if m.Flags.HasLeft(&s.Subject) {
			found.Left = append(found.Left, s.Token)
		}
		for _, f := range m.Flags.OfKind(&s, directory.Restriction, directory.Objection) {
			own := m.Flags.New(first, f.Kind)
			own.Since = f.Since
			own.Purpose = f.Purpose
			found.Carry[s.Token] = append(found.Carry[s.Token], own)
		}
	}
	for _, p := range append([]flags.Person{*first}, others.Successors...) {
		found.receipts[p.Token] = m.Cluster.FieldErasures(m.Cluster.Directory().ShardOf(p.Slot), p.Token)
		for number, at := range found.receipts[p.Token] {
			found.latest[number] = max(found.latest[number], at)
		}
	}
	return found
}

// SecondErased reports whether the customer may have asked to be erased through another record.
func (f *Findings) SecondErased() bool { return len(f.Left) > 0 || f.TakerErased }

// ErasedElsewhere returns when a field was last erased on another record than that of person. It returns the zero time
// if it never was, or if the person's own ledger row is as new, because any value of theirs is then newer too.
func (f *Findings) ErasedElsewhere(person cloakroom.RecordToken, field cloakroom.FieldNumber) time.Time {
	if f.latest[field] <= f.receipts[person][field] {
		return time.Time{}
	}
	return time.UnixMilli(f.latest[field])
}

// Outdated reports whether a person's value was written before its field was erased on another record. A record has only the
// day of its write, so on the day of the erasure the audit logs decide. A write in a gap of those logs counts as earlier.
// An erasure cannot be undone, so Outdated fails if a node does not answer, unless m.AcceptGaps is set.
func (m Mover) Outdated(ctx context.Context, found *Findings, p *flags.Person, v *store.Value) (bool, error) {
	erased := found.ErasedElsewhere(p.Token, v.Field.Number)
	if erased.IsZero() || v.Encrypted == nil {
		return false, nil
	}
	day := dates.FromUnix(v.Header.Written).Truncate(dates.Day)
	if v.Header.Written != 0 && !day.Equal(erased.Truncate(dates.Day)) {
		return day.Before(erased), nil
	}
	var pseudonyms []audittrail.Damage // with an empty period, so that every write counts, except those of a revert
	for _, token := range append(p.Record.Links.Secondaries(), p.Token) {
		id, err := m.Records.IDOf(cloakroom.SubjectField, token)
		if err != nil {
			return false, err
		}
		pseudonyms = append(pseudonyms, audittrail.Damage{ID: id})
	}
	histories, gaps := m.Gate.Trail.Histories(ctx, erased, pseudonyms)
	for _, h := range histories {
		if time.UnixMicro(h.Field(v.Field.Name).Began).UnixMilli() > erased.UnixMilli() {
			return false, nil
		}
	}
	if !m.AcceptGaps && slices.ContainsFunc(gaps, audittrail.IsUnanswered) {
		return false, errLogMissing
	}
	return true, ctx.Err()
}

// OutdatedFields returns the fields whose values a plan would erase from its person, or not move to them. It fails where
// [Mover.Outdated] would stop the plan halfway.
func (m Mover) OutdatedFields(ctx context.Context, plan *Plan) (fields policy.Fields, _ error) {
	found := m.Consult(&plan.Person, Others{Successors: plan.Successors})
	rules := m.Access.Rules()
	for _, p := range append([]flags.Person{plan.Person}, plan.Successors...) {
		for _, number := range rules.Declared {
			f := rules.ByNumber[number]
			stays := p.Token == plan.Token || f.Unique // a successor gives only unique values
			if !stays || found.ErasedElsewhere(p.Token, number).IsZero() {
				continue
			}
			_, v, err := m.ReadValue(ctx, &p, f)
			if err != nil {
				return fields, err
			}
			outdated, err := m.Outdated(ctx, &found, &p, &v)
			if err != nil {
				return fields, err
			}
			if outdated {
				fields.Add(number)
			}
		}
	}
	return fields, nil
}

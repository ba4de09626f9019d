package revert

import (
	"cmp"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/dates"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/audittrail"
	"cloakroom/node/internal/subjects/internal/access"
	"cloakroom/node/internal/subjects/internal/store"
)

// decision is what a revert does to one person. What then fails is moved to skipped.
type decision struct {
	values    []store.Value           // to write; one without a record clears its field
	vacate    []cloakroom.RecordToken // the unique fields that are cleared before any is written
	cancel    bool                    // cancel the scheduled erasure
	takesBack bool
	replaced  bool                // the person is a successor who gives a source back, or has done so
	skipped   map[string][]string // see [sysapi.RevertedPerson]
}

// relations is what the decisions about a customer's other accounts mean for one person.
type relations struct {
	successorLeft bool                    // the customer has asked to be erased through a later account
	gets          []*access.Field         // the unique fields whose values a successor gives back
	givesBack     bool                    // an earlier account takes a source from this one
	damaged       []cloakroom.RecordToken // then: the unique values that the damage wrote last, which must return to their owners
}

// decideAll decides about each person alone, and again about those who are accounts of one customer.
func decideAll(people []*person, order *sysapi.RevertOrder) {
	update := func(p *person) { p.decision = decide(&p.facts, p.relations, order) }
	for _, p := range people {
		update(p)
	}
	left := func(s successor) bool { return s.left && (s.Record.Erased || s.listed == nil || !s.listed.cancel) }
	// The oldest person of a login has the most successors, and comes first.
	oldestFirst := func(a, b *person) int { return cmp.Compare(len(b.logins.successors), len(a.logins.successors)) }
	for _, p := range slices.SortedStableFunc(slices.Values(people), oldestFirst) {
		if p.replaced || p.staysHidden() {
			continue
		}
		p.successorLeft = p.takerErased || slices.ContainsFunc(p.logins.successors, left)
		if p.takesBack && !p.successorLeft {
			for _, s := range p.logins.successors {
				p.takeFrom(s)
				if s.listed != nil {
					update(s.listed)
				}
			}
		}
		update(p)
	}
}

// takeFrom sets the relations of p and of a successor who gives a source back.
func (p *person) takeFrom(s successor) {
	if s.listed != nil {
		s.listed.givesBack = true
	}
	for _, v := range s.unique {
		if s.listed != nil && s.listed.isDamaged(v.Field.Name) {
			s.listed.damaged = append(s.listed.damaged, v.Token)
		} else {
			p.gets = append(p.gets, v.Field)
		}
	}
}

// decide returns the decision about one person. It reads nothing else, and changes nothing.
func decide(f *facts, others relations, order *sysapi.RevertOrder) (d decision) {
	if f.erasure != nil && f.erasure.First != (directory.ID{}) {
		return decision{replaced: true, vacate: others.damaged}
	}
	cancel, reason := decideErasure(f, order)
	d.cancel = cancel && !others.successorLeft
	if others.givesBack {
		return decision{replaced: true, vacate: others.damaged, cancel: d.cancel}
	}
	d.note(reason)
	if others.successorLeft {
		d.note(sysapi.SkipSecondErased)
	}
	if f.erased() {
		d.note(sysapi.SkipErased)
		return d
	}
	d.takesBack = order.TakeBack && f.logins.canReturn && (d.cancel || f.erasure == nil) && !others.successorLeft
	if slices.ContainsFunc([]string{"tie", "replace-source", cancelErase, audittrail.ActionTakeBack}, f.namesAction) {
		d.note(sysapi.SkipCannotUndo)
	}
	if !f.inBackup() && (f.head.IsZero() || f.listsAll() || slices.ContainsFunc(f.rows, func(row sysapi.Damage) bool { return len(row.Fields) > 0 })) {
		d.note(sysapi.SkipNotInBackup)
	}
	for _, v := range f.fields {
		if reason := refusal(f, v); reason != "" || cancel && others.successorLeft {
			d.note(reason, v.Field.Name)
			continue
		}
		gets := slices.Contains(others.gets, v.Field)
		if d.takesBack && v.erasedElsewhere && !gets {
			d.note(sysapi.SkipErased, v.Field.Name)
			continue
		}
		if gets { // the successor's value is newer than the backup's, and fills the cleared field
			v.Encrypted = nil
		}
		write, reason := decideField(f, v, gets, order.Overwrite)
		d.note(reason, v.Field.Name)
		if write {
			d.values = append(d.values, v.Value)
		}
	}
	return d
}

// decideErasure keeps a scheduled erasure that was also requested outside the damage. It repeats an interrupted cancellation.
func decideErasure(f *facts, order *sysapi.RevertOrder) (cancel bool, reason string) {
	requests, wanted := f.history.erasure()
	damage := append(requests.damage, f.first())[0]
	switch {
	case !f.listsErasure(), f.erasure == nil && !f.history.unfinished(cancelErase):
		return false, ""
	case f.erasure == nil && wanted:
		return false, sysapi.SkipErasureLost
	case f.erasure == nil:
		return true, ""
	}
	since := dates.FromUnix(f.erasure.Since)
	hiddenByGap := order.AcceptGaps && since.After(f.end) // the audit logs may lack this later request
	if wanted || hiddenByGap || since.Before(damage.Truncate(time.Second)) {
		return false, sysapi.SkipErasureStands
	}
	return true, ""
}

// refusal returns the reason why no option can bring a value back, or "".
func refusal(f *facts, v field) string {
	switch {
	case v.saved.IsZero():
		return sysapi.SkipNotInBackup
	case v.equal:
	case f.held:
		return sysapi.SkipHeld
	case f.head.IsProvisional() || f.old.IsProvisional():
		return sysapi.SkipProvisional
	case v.expired:
		return sysapi.SkipExpired
	case f.ledger.has(v.Value):
		return sysapi.SkipErased
	}
	return ""
}

// decideField weighs a value in a backup against the last write that is no damage. gets says that a successor gives a newer value.
func decideField(f *facts, v field, gets, overwrite bool) (write bool, reason string) {
	w := f.history.field(v.Field.Name)
	switch {
	case w.ended.Before(v.saved): // the backup has that write
		if len(w.damage) > 0 && w.began.After(w.damage[0]) && !gets {
			reason = sysapi.SkipChangedSince // it lies between two damages, so the application may only have saved the first again
		}
		return !v.equal, reason
	case w.began.After(f.lastDamage(v.Field.Name)):
		if v.equal || overwrite && !f.history.unfinished("update") { // an unfinished update may have erased fields
			return !v.equal, ""
		}
		reason = sysapi.SkipChangedSince
	case !v.equal && (gets || overwrite):
		return true, ""
	default: // the damage has replaced that write, maybe by the value in the backup
		reason = sysapi.SkipChangedBefore
	}
	if !f.head.IsZero() && !f.namesField(v.Field.Name) && !f.history.Untimed && len(w.damage) == 0 {
		return false, "" // the audit logs show that the damage has left this field alone
	}
	return false, reason
}

// note adds a reason, unless it is empty.
func (d *decision) note(reason string, fields ...string) {
	if reason == "" {
		return
	} else if d.skipped == nil {
		d.skipped = map[string][]string{}
	}
	d.skipped[reason] = append(append([]string{}, d.skipped[reason]...), fields...)
}

// skip leaves the chosen fields as they are. nil chooses all.
func (d *decision) skip(reason string, chosen func(store.Value) bool) {
	d.values = slices.DeleteFunc(d.values, func(v store.Value) bool {
		if chosen != nil && !chosen(v) {
			return false
		}
		d.note(reason, v.Field.Name)
		return true
	})
}

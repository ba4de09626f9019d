package revert

import (
	"slices"
	"time"

	"cloakroom/internal/dates"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/subjects/internal/store"
)

// decision is what a revert does to one person. What then fails is moved to skipped.
type decision struct {
	values  []store.Value       // to write; one without a record clears its field
	cancel  bool                // cancel the scheduled erasure
	skipped map[string][]string // see [sysapi.RevertedPerson]
}

// decide returns the decision about one person. It reads nothing else, and changes nothing.
func decide(f *facts, order *sysapi.RevertOrder) (d decision) {
	cancel, reason := decideErasure(f, order)
	d.note(reason)
	if f.erased() {
		d.note(sysapi.SkipErased)
		return d
	}
	if f.erasure != nil && f.marked() {
		d.note(sysapi.SkipMarked) // and nothing is written, because a unique value would clear the mark
		return d
	}
	d.cancel = cancel
	if slices.ContainsFunc([]string{"tie", "replace-source", cancelErase}, f.namesAction) {
		d.note(sysapi.SkipCannotUndo)
	}
	if !f.inBackup() && (f.head.IsZero() || f.listsAll() || slices.ContainsFunc(f.rows, func(row sysapi.Damage) bool { return len(row.Fields) > 0 })) {
		d.note(sysapi.SkipNotInBackup)
	}
	for _, v := range f.fields {
		if reason := refusal(f, v); reason != "" {
			d.note(reason, v.Field.Name)
			continue
		}
		write, reason := decideField(f, v, order.Overwrite)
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

// decideField weighs a value in a backup against the last write that is no damage.
func decideField(f *facts, v field, overwrite bool) (write bool, reason string) {
	w := f.history.field(v.Field.Name)
	switch {
	case w.ended.Before(v.saved): // the backup has that write
		if len(w.damage) > 0 && w.began.After(w.damage[0]) {
			reason = sysapi.SkipChangedSince // it lies between two damages, so the application may only have saved the first again
		}
		return !v.equal, reason
	case w.began.After(f.lastDamage(v.Field.Name)):
		if v.equal || overwrite && !f.history.unfinished("update") { // an unfinished update may have erased fields
			return !v.equal, ""
		}
		reason = sysapi.SkipChangedSince
	case !v.equal && overwrite:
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

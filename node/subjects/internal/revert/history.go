package revert

import (
	"cmp"
	"context"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/internal/sysapi"
	"cloakroom/node/audittrail"
	"cloakroom/node/subjects/internal/store"
)

// byToken finds the people by the subject token of any of their pseudonyms.
func (r *run) byToken() map[cloakroom.Token]*person {
	people := map[cloakroom.Token]*person{}
	for _, p := range r.people {
		people[p.Token] = cmp.Or(people[p.Token], p)
		for _, alias := range append(p.head.Links.Aliases(), p.old.Links.Aliases()...) {
			people[alias] = p
		}
	}
	return people
}

// search fills each person's history with their writes since a time, and returns the gaps of the audit logs.
func (r *run) search(ctx context.Context, since time.Time) ([]sysapi.AuditGap, error) {
	var damage []audittrail.Damage
	owners := map[cloakroom.Pseudonym]*person{}
	for token, p := range r.byToken() {
		id, err := r.Records.IDOf(cloakroom.SubjectField, token)
		if err != nil {
			return nil, err
		}
		owners[id], p.history = p, audittrail.History{}
		for _, row := range p.rows {
			d := &r.order.People[row]
			damage = append(damage, audittrail.Damage{ID: id, Principal: d.Principal, First: d.First.UnixMicro(), Last: d.Last.UnixMicro()})
		}
	}
	histories, gaps := r.Gate.Trail.Histories(ctx, since, damage)
	for id, h := range histories {
		owners[id].history = owners[id].history.Merge(h)
	}
	return gaps, nil
}

// readHistory must run after compare. A write is in the audit log before it is proposed, so it either shows here or
// changes the version that compare has read.
func (r *run) readHistory(ctx context.Context) error {
	r.searched = r.Now()
	since := r.firstChange()
	for _, a := range r.backups {
		if a != nil && a.Created < since.UnixMilli() {
			since = time.UnixMilli(a.Created)
		}
	}
	gaps, err := r.search(ctx, since)
	if len(gaps) > 0 && !r.order.AcceptGaps {
		return cloakroom.Because(cloakroom.ErrState, "the audit logs have a gap, so a revert could overwrite what others have written since the backup. "+
			cmp.Or(gaps[0].Node, "cluster")+": "+gaps[0].Detail+". Start a node that is down, or accept the risk with --accept-gaps")
	}
	r.answer.Gaps = gaps
	return err
}

// excludeChanged drops the fields that others have written since their backup.
func (r *run) excludeChanged(context.Context) error {
	for _, p := range r.people {
		for _, v := range slices.Concat(p.Values, p.equal) {
			// A value from between two damages is restored, but the application may only have saved the first damage again.
			if w := p.history.Field(v.Field.Name); len(w.Damage) > 0 && w.Began > w.Damage[0] && r.otherWrite(p, v) == "" && !slices.Contains(p.gets, v.Field) {
				p.note(sysapi.SkipChangedSince, v.Field.Name)
			}
		}
		unknown := slices.Contains(p.history.Actions, "update?") // its outcome is unknown, and it may have erased fields
		p.Values = slices.DeleteFunc(p.Values, func(v store.Value) bool {
			reason := r.otherWrite(p, v)
			if reason == "" || reason == sysapi.SkipChangedBefore && slices.Contains(p.gets, v.Field) ||
				r.order.Overwrite && (!unknown || reason != sysapi.SkipChangedSince) {
				return false
			}
			if r.mayBeDamaged(p, v) {
				p.note(reason, v.Field.Name)
			}
			return true
		})
		for _, v := range p.equal { // the damage may have happened to replace a later value by the one in the backup
			if r.mayBeDamaged(p, v) && r.otherWrite(p, v) == sysapi.SkipChangedBefore {
				p.note(sysapi.SkipChangedBefore, v.Field.Name)
			}
		}
	}
	return nil
}

// mayBeDamaged is false for a field that the list does not name, and that the audit logs show the damage has left alone.
func (r *run) mayBeDamaged(p *person, v store.Value) bool {
	return p.head.IsZero() || r.namesField(p, v.Field.Name) || p.history.Untimed || len(p.history.Field(v.Field.Name).Damage) > 0
}

// otherWrite returns "" if the backup of a field has its last write that is no damage. Otherwise it says whether that write came
// after the damage, or was overwritten by it.
func (r *run) otherWrite(p *person, v store.Value) string {
	switch w := p.history.Field(v.Field.Name); {
	case w.Ended/1000 < r.backupOf(v.Token).Created:
		return ""
	case w.Began > r.lastDamage(p, v.Field.Name):
		return sysapi.SkipChangedSince
	}
	return sysapi.SkipChangedBefore
}

// lastDamage returns when the last damage to a field began, in unix microseconds.
func (r *run) lastDamage(p *person, field string) int64 {
	if times := p.history.Field(field).Damage; len(times) > 0 {
		return slices.Max(times)
	} else if r.namesField(p, field) {
		return p.last.UnixMicro()
	}
	return p.first.UnixMicro()
}

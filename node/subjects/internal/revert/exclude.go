package revert

import (
	"cmp"
	"context"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/sysapi"
	"cloakroom/node/audittrail"
	"cloakroom/node/subjects/internal/store"
	"cloakroom/node/subjects/internal/write"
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

// excludeChanged drops the fields that others have written since the backup. It must run after compare. A write is
// in the audit log before it is proposed, so it either shows here or changes the version that compare has read.
func (r *run) excludeChanged(ctx context.Context) error {
	var damage []audittrail.Damage
	owners := map[cloakroom.Pseudonym]*person{}
	for token, p := range r.byToken() {
		id, err := r.Records.IDOf(cloakroom.SubjectField, token)
		if err != nil {
			return err
		}
		owners[id] = p
		for _, row := range p.rows {
			d := &r.order.People[row]
			damage = append(damage, audittrail.Damage{ID: id, Principal: d.Principal, First: d.First.UnixMicro(), Last: d.Last.UnixMicro()})
		}
	}
	others, gaps := r.Gate.Trail.ChangesBesides(ctx, time.UnixMilli(r.backup.Created), damage)
	if len(gaps) > 0 && !r.order.AcceptGaps {
		return cloakroom.Because(cloakroom.ErrState, "the audit logs have a gap, so a revert could overwrite what others have written since the backup. "+
			cmp.Or(gaps[0].Node, "cluster")+": "+gaps[0].Detail+". Start a node that is down, or accept the risk with --accept-gaps")
	}
	r.answer.Gaps = gaps
	actions := map[*person][]string{}
	for id, other := range others {
		p := owners[id]
		actions[p] = append(actions[p], other.Actions...)
		if !r.order.Overwrite || slices.Contains(other.Actions, "update?") { // "?": outcome unknown; it may have erased fields
			p.skip(sysapi.SkipChangedSince, func(v store.Value) bool { return hasName(other.Later, v.Field.Name) })
		}
	}
	for id, other := range others { // afterwards, because a later write makes an earlier one irrelevant
		owners[id].skip(sysapi.SkipChangedBefore, func(v store.Value) bool { return !r.order.Overwrite && hasName(other.Earlier, v.Field.Name) })
	}
	for _, p := range r.people {
		if p.cancel {
			r.planCancel(p, actions[p])
		}
	}
	return nil
}

// planCancel decides whether to cancel p's scheduled erasure. others are the audited actions of other principals on p. An erasure
// stays if one of them requested it too, or if it predates the backup. An interrupted cancellation is repeated.
func (r *run) planCancel(p *person, others []string) {
	flag, wanted := r.Store.ScheduledErasure(r.rules.View, p.id), hasName(others, scheduleErase)
	if flag != nil && (wanted || int64(flag.Since) < r.backup.Created/1000) {
		p.note(sysapi.SkipErasureStands)
		wanted = true
	}
	p.cancel = !wanted && (flag != nil || slices.Contains(others, cancelErase+"?"))
	if p.cancel && p.head.SignUp&command.ValueTaken != 0 && p.old.IsZero() { // otherwise excludeTaken names the field
		p.note(sysapi.SkipValueTaken)
	}
	if p.cancel && p.head.SignUp&command.SourcesTaken != 0 {
		p.note(sysapi.SkipLinksLost)
	}
}

// excludeErased keeps the revert from bringing back what the erasure ledger lists, as a restore does. No option overrides it.
func (r *run) excludeErased(ctx context.Context) error {
	ledger, err := r.Cluster.Erasures(ctx)
	if err != nil {
		return err
	}
	people := r.byToken()
	for e := range ledger {
		if p := people[e.Subject]; p != nil && (len(e.Fields) == 0 || r.backup.Lacks(&e)) {
			p.skip(sysapi.SkipErased, func(v store.Value) bool {
				return len(e.Fields) == 0 || v.Encrypted != nil && slices.Contains(e.Fields, v.Field.Number)
			})
		}
	}
	return nil
}

// excludeTaken drops the unique values and the links that other people have now. The value is released
// instead if its holder is a listed person who is about to lose it, or awaits erasure.
func (r *run) excludeTaken(ctx context.Context) error {
	listed, replaced := r.byToken(), map[cloakroom.Token]bool{}
	for _, p := range r.people {
		for _, v := range p.Values {
			replaced[v.Token] = true
		}
	}
	for people := range r.batches((*person).changes) {
		holders, err := r.Holders(ctx, r.rules, restored(people))
		if err != nil {
			return err
		}
		for _, p := range people {
			p.skip(sysapi.SkipValueTaken, func(v store.Value) bool {
				h, taken := holders[v.Token]
				if taken && h.Releases && listed[h.Subject] == nil {
					r.release = append(r.release, h)
					return false
				}
				if taken && replaced[h.Field] {
					listed[h.Subject].vacate = append(listed[h.Subject].vacate, h.Field)
				}
				return taken && !replaced[h.Field]
			})
			if err := r.excludeTakenLinks(ctx, p); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *run) excludeTakenLinks(ctx context.Context, p *person) (err error) {
	p.links = slices.DeleteFunc(p.links, func(link command.Link) bool {
		records, failed := r.Store.ReadSlot(ctx, store.Linearizable, r.Records.Slot(p.id), link.Token)
		err = cmp.Or(err, failed)
		return failed != nil || records.At(0) != nil
	})
	if p.head.IsZero() && p.changes() && len(p.links) < p.old.Links.Len() {
		p.note(sysapi.SkipLinksLost)
	}
	return err
}

func restored(people []*person) []*write.Restored {
	list := make([]*write.Restored, len(people))
	for i, p := range people {
		list[i] = &p.Restored
	}
	return list
}

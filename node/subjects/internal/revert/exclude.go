package revert

import (
	"cmp"
	"context"
	"slices"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/sysapi"
	"cloakroom/node/subjects/internal/flags"
	"cloakroom/node/subjects/internal/store"
	"cloakroom/node/subjects/internal/write"
)

// excludeErased keeps the revert from bringing back what the erasure ledger lists, as a restore does. No option overrides it.
func (r *run) excludeErased(ctx context.Context) error {
	ledger, err := r.Cluster.Erasures(ctx)
	if err != nil {
		return err
	}
	people := r.byToken()
	for e := range ledger {
		if p := people[e.Subject]; p != nil {
			p.skip(sysapi.SkipErased, func(v store.Value) bool {
				return len(e.Fields) == 0 || v.Encrypted != nil && slices.Contains(e.Fields, v.Field.Number) && r.backupOf(v.Token).Lacks(&e)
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
			for i, v := range p.Values {
				if p.takesBack && slices.ContainsFunc(p.successors, func(s flags.Person) bool { return s.Token == holders[v.Token].Subject }) {
					p.Values[i].Encrypted = nil // the field is cleared, and then gets the successor's value
					delete(holders, v.Token)
				}
			}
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

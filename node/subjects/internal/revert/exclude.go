package revert

import (
	"cmp"
	"context"
	"slices"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/sysapi"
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
		for _, token := range p.vacate {
			replaced[token] = true
		}
	}
	// Different backups may give one value to several people. The first gets it, and those who stay hidden come last.
	claimed := map[cloakroom.Token]bool{}
	for _, hidden := range []bool{false, true} {
		for people := range r.batches(func(p *person) bool { return p.changes() && p.staysHidden() == hidden }) {
			holders, indexed, err := r.Holders(ctx, r.rules, restored(people))
			if err != nil {
				return err
			}
			for _, p := range people {
				p.skip(sysapi.SkipValueTaken, func(v store.Value) bool {
					if v.Encrypted == nil || !v.Field.Unique {
						return false
					}
					h, taken := holders[v.Token]
					if claimed[indexed[v.Token]] || taken && !r.free(h, listed[h.Subject], replaced[h.Field]) {
						return true
					}
					if value, ok := indexed[v.Token]; ok {
						claimed[value] = true
					}
					return false
				})
				if err := r.excludeTakenLinks(ctx, p); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// staysHidden reports whether p awaits erasure after the revert too.
func (p *person) staysHidden() bool { return p.erasure != nil && !p.cancel }

// free plans to take a value from its holder, and reports whether that is allowed. listed is the holder, or nil if the list does
// not name them. replaced says whether the revert writes that field anyway.
func (r *run) free(h write.Holder, listed *person, replaced bool) bool {
	switch {
	case listed == nil && h.Releases:
		r.release = append(r.release, h)
	case listed != nil && (replaced || h.Releases && listed.staysHidden() && !listed.replaced):
		listed.vacate = append(listed.vacate, h.Field)
	default:
		return false
	}
	return true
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

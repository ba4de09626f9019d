package revert

import (
	"context"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/node/internal/subjects/internal/write"
)

// excludeTaken drops the unique values and the links that other people have now. The value is released
// instead if its holder is a listed person who is about to lose it, or awaits erasure.
func (a *applier) excludeTaken(ctx context.Context) error {
	listed := byToken(a.people)
	replaced := map[cloakroom.RecordToken]bool{}
	for _, p := range a.people {
		for _, v := range p.values {
			replaced[v.Token] = true
		}
	}
	// Different backups may give one value to several people. The first gets it, and those who stay hidden come last.
	assigned := map[cloakroom.RecordToken]bool{}
	for _, hidden := range []bool{false, true} {
		for people := range batches(a.people, func(p *person) bool { return p.changes() && p.staysHidden() == hidden }) {
			holders, indexed, err := a.Holders(ctx, a.rules, restored(people))
			if err != nil {
				return err
			}
			for _, p := range people {
				p.skip(sysapi.SkipValueTaken, func(v store.Value) bool {
					if v.Encrypted == nil || !v.Field.Unique {
						return false
					}
					h, taken := holders[v.Token]
					if assigned[indexed[v.Token]] || taken && !a.free(h, listed[h.Subject], replaced[h.Field]) {
						return true
					}
					if value, ok := indexed[v.Token]; ok {
						assigned[value] = true
					}
					return false
				})
				if err := a.excludeTakenLinks(ctx, p); err != nil {
					return err
				}
			}
		}
	}
	for _, p := range a.people {
		if p.losesValue {
			p.skip(sysapi.SkipMarked, nil)
		}
	}
	return nil
}

// free plans to take a value from its holder, and reports whether that is allowed. listed is the holder, or nil if the list does
// not name them. replaced says whether the revert writes that field anyway.
func (a *applier) free(h write.Holder, listed *person, replaced bool) bool {
	switch {
	case listed != nil && replaced:
		listed.vacate = append(listed.vacate, h.Field)
	case listed == nil && h.Releases:
		a.release = append(a.release, h)
	case h.Releases && listed.staysHidden():
		a.release = append(a.release, h)
		listed.losesValue = true
	default:
		return false
	}
	return true
}

func (a *applier) excludeTakenLinks(ctx context.Context, p *person) error {
	var free []command.Link
	for _, link := range p.links {
		records, err := a.Store.ReadSlot(ctx, store.Linearizable, a.Records.Slot(p.id), link.Token)
		if err != nil {
			return err
		}
		if records.At(0) == nil {
			free = append(free, link)
		}
	}
	p.links = free
	if p.head.IsZero() && p.changes() && len(p.links) < p.old.Links.Len() {
		p.note(sysapi.SkipLinksLost)
	}
	return nil
}

func (p *person) restored() *write.Restored {
	return &write.Restored{Position: p.Position, Values: p.values, Command: p.command}
}

func restored(people []*person) []*write.Restored {
	list := make([]*write.Restored, len(people))
	for i, p := range people {
		list[i] = p.restored()
	}
	return list
}

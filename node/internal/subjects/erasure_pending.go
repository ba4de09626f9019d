package subjects

import (
	"bytes"
	"context"
	"crypto/subtle"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/dates"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/policy"
)

// pendingList is one page of the scheduled erasures.
type pendingList struct {
	Erasures []erasureStatus `json:"erasures"`
	Next     int             `json:"next,omitempty"` // where the next page begins; 0 on the last
}

// PendingErasures lists the people of the caller's domains who await erasure, from a cursor on. A cursor is the number
// of a group of [Rights.groupErasures], so a page never ends inside a group.
func (r Rights) PendingErasures(ctx context.Context, req *api.Request, from int) ([]byte, error) {
	c := req.Caller
	entry := req.NewEntry(string(actions.Rights))
	if err := r.s.access.AuthorizeAction(&entry, c, actions.Rights); err != nil {
		return nil, err
	}
	entry.Action = "pending-erasures"
	defer func() { clear(entry.Subjects) }()
	view := r.s.cluster.Directory()
	list := pendingList{Erasures: []erasureStatus{}}
	groups := r.groupErasures(view, c.Grant.Domains)
	for at := from; at < len(groups); at++ {
		if len(list.Erasures) >= maxListed { // counting hidden people too would reveal their number
			list.Next = at
			break
		}
		for _, f := range groups[at] {
			status, visible, err := r.pendingErasure(ctx, c, f)
			if err != nil {
				return nil, r.s.access.Refuse(entry, err)
			}
			if visible {
				list.Erasures = append(list.Erasures, status)
				entry.Subjects = append(entry.Subjects, status.ID)
			}
		}
	}
	// The order of the flags is the same in all domains, and would let two domains match their pseudonyms.
	slices.SortFunc(list.Erasures, func(a, b erasureStatus) int { return bytes.Compare(a.ID[:], b.ID[:]) })
	entry.Found = len(entry.Subjects)
	return mustJSON(list), r.s.gate.Record(ctx, &entry, nil, nil)
}

// groupErasures sorts the scheduled erasures into groups, whose numbers are the cursors of the list. The number is a
// keyed hash of the person's token and the domains, so that two domains cannot match their pages. The numbers begin at
// [cloakroom.Slots] in every release, so a cursor is valid at every node.
func (r Rights) groupErasures(view *directory.View, domains policy.Domains) [][]*directory.Flag {
	groups := make([][]*directory.Flag, 2*cloakroom.Slots)
	salt := domains.Hash()
	for slot := range cloakroom.Slot(cloakroom.Slots) {
		var erasures []*directory.Flag
		var inputs []cloakroom.Pseudonym
		list := view.Flags.In(slot)
		for i := range list {
			if list[i].Kind == directory.ScheduledErasure {
				var input cloakroom.Pseudonym
				subtle.XORBytes(input[:], list[i].Token[:], salt[:])
				erasures = append(erasures, &list[i])
				inputs = append(inputs, input)
			}
		}
		if len(inputs) > 0 {
			hashes := make([]cloakroom.Slot, len(inputs))
			r.s.records.Slots(inputs, hashes) // the slot function is a keyed hash that never changes, and takes a batch
			for i, hash := range hashes {
				groups[cloakroom.Slots+hash] = append(groups[cloakroom.Slots+hash], erasures[i])
			}
		}
	}
	return groups
}

// pendingErasure describes a scheduled erasure, under a pseudonym that c may see.
func (r Rights) pendingErasure(ctx context.Context, c *access.Caller,
	f *directory.Flag) (status erasureStatus, visible bool, _ error) {
	p, err := r.s.flags.ByToken(ctx, cloakroom.RecordToken(f.Token))
	if err != nil {
		return status, false, err
	}
	status = erasureStatus{
		ID:          p.ID,
		State:       "scheduled",
		ScheduledAt: dates.FromUnix(f.Since),
		EraseAt:     dates.FromUnix(r.s.cluster.Directory().EraseAt(f)),
		Held:        p.Record.Held || r.s.flags.Protected(&p),
	}
	if p.Record.IsZero() { // the domain of a lost person is unknown
		return status, c.CoversAllDomains(), nil
	}
	status.ID, visible, err = r.s.store.PseudonymWhere(ctx, &p.Subject, c.Grant.Domains.Has)
	if c.SeesOnlyDays(p.Domain) || status.ID != p.ID {
		status.ScheduledAt = status.ScheduledAt.Truncate(dates.Day)
		status.EraseAt = status.EraseAt.Truncate(dates.Day)
	}
	return status, visible, err
}

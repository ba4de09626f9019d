package importer

import (
	"context"
	"errors"
	"slices"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/internal/rows"
)

// refusedStates gives the reasons for which a new person is not stored.
var refusedStates = map[cloakroom.State]string{
	cloakroom.StateBlocked:    "not stored: the source was blocked when its person was erased",
	cloakroom.StateRestricted: "not stored: the source belongs to a stored person with a restriction or an objection, or to one who awaits erasure",
}

// screen asks the node about the items that are in the map or have a source, and returns the items that may be sent. It leaves
// out the people of the map who are stored or erased, and the rows whose source is blocked or restricted, so their values never
// leave this process. Rows whose source belongs to a stored person are deposited here, by [sender.link].
func (s *sender) screen(ctx context.Context, b *batch) ([]item, error) {
	imp, unclear := s.imp, func(entry item) bool { return entry.inMap || entry.subject != "" }
	unscreened, err := imp.rejectMasked(ctx, b.items)
	if err != nil {
		return nil, err
	}
	if imp.cfg.Strict && len(unscreened) < len(b.items) {
		return nil, ErrStrict
	}
	if imp.cfg.Update != nil || !slices.ContainsFunc(unscreened, unclear) {
		return unscreened, nil
	}
	var candidates []client.Candidate
	for _, it := range unscreened {
		if unclear(it) {
			candidates = append(candidates, client.Candidate{ID: it.id, Subject: it.subject})
		}
	}
	states, err := imp.check(ctx, b, candidates)
	if err != nil {
		return nil, err
	}
	var items, known []item
	for _, it := range unscreened {
		state := cloakroom.StateAbsent
		if unclear(it) {
			state, states = states[0], states[1:]
		}
		switch reason := refusedStates[state]; {
		case reason != "":
			imp.reject(rows.Fault{Line: it.line, Reason: reason})
			if imp.cfg.Strict {
				return nil, ErrStrict
			}
		case it.inMap && state == cloakroom.StateErased:
			imp.erased.Add(1)
		case it.inMap && state == cloakroom.StateStored:
			imp.skipped.Add(1)
			b.tieLater(&it)
		case it.mayLink && state == client.StateKnown:
			known = append(known, it)
		default:
			items = append(items, it)
		}
	}
	rest, err := s.link(ctx, b, known)
	if err != nil {
		return nil, err
	}
	items = append(items, rest...)
	slices.SortFunc(items, func(a, b item) int { return a.from - b.from }) // the order of the body
	return items, nil
}

// dropKnown removes the stored and the erased people from got.Missing and got.Unavailable. A stored
// person can be listed there, because a resolve does not return a person with a restriction.
func (imp *Importer) dropKnown(ctx context.Context, got *client.Resolved) error {
	for _, ids := range []*[]cloakroom.Pseudonym{&got.Missing, &got.Unavailable} {
		var candidates []client.Candidate
		for _, id := range *ids {
			candidates = append(candidates, client.Candidate{ID: id})
		}
		states, err := imp.cfg.Server.Check(ctx, "", candidates)
		if errors.Is(err, cloakroom.ErrDenied) {
			return nil
		} else if err != nil {
			return err
		}
		*ids = nil
		for i, state := range states {
			if state == cloakroom.StateAbsent {
				*ids = append(*ids, candidates[i].ID)
			}
		}
	}
	return nil
}

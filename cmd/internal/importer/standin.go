package importer

import (
	"context"
	"slices"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/internal/rows"
)

const (
	reasonStandIn = "is a mask, an error or ciphertext, which would replace the stored value: use an export with the true values, " +
		"or if it is right, change the person through the API"
	reasonZeroReplaces = "is 0 or false in a file with masks, and so may be a mask too: use an export that is not masked, " +
		"or if it is right, import the row from a file without masks"
	reasonMissingReplaces = "is a program's word for a missing value, which would replace the stored one: " +
		"name it with --null TEXT, or keep it with --null ''"
)

// mayReplace reports whether a row can change the values of a stored person.
func (imp *Importer) mayReplace() bool { return imp.cfg.Key != "" && imp.cfg.Journal == nil }

// findMask reports whether any row of the file has a mask.
func (imp *Importer) findMask() (found bool) {
	if imp.cfg.File.BeginsWithMasks() {
		return true
	}
	_ = imp.cfg.File.Preview(func(row *rows.Row) bool { // the import reports a read error when it gets there
		found = row.Masked
		return !found
	})
	if found || imp.cfg.KnownMasked == nil {
		return found
	}
	return imp.cfg.KnownMasked()
}

// guardStored keeps the stand-ins that the reader lets pass, and masked numbers, from replacing stored values. In an update
// they become bad values. A deposit may be for a new person, so there it marks the item for [Importer.rejectMasked].
func (imp *Importer) guardStored(row *rows.Row, entry *item) {
	row.Cells = slices.DeleteFunc(row.Cells, func(cell rows.Cell) bool {
		var reason string
		switch {
		case cell.StandIn:
			reason = reasonStandIn
		case cell.MaybeMissing:
			reason = reasonMissingReplaces
		case cell.OnlyZeros() && (row.Masked || imp.fileHasMask()):
			reason = reasonZeroReplaces
		default:
			return false
		}
		fault := rows.Fault{Line: row.Line, Column: imp.cfg.Fields[cell.Field].Column, Reason: reason}
		if imp.cfg.Update == nil {
			entry.mask = &fault
			return false
		}
		row.Bad = append(row.Bad, fault)
		return true
	})
}

// rejectMasked rejects the items that have a mask and would replace a stored person. It returns the others.
func (imp *Importer) rejectMasked(ctx context.Context, items []item) ([]item, error) {
	var candidates []client.Candidate
	for i := range items {
		if items[i].mask != nil {
			candidates = append(candidates, client.Candidate{ID: items[i].id})
		}
	}
	if len(candidates) == 0 {
		return items, nil
	}
	states, err := imp.cfg.Server.Check(ctx, "", candidates)
	if err != nil {
		return nil, err
	}
	var others []item
	for _, it := range items {
		stored := false
		if it.mask != nil {
			stored = states[0] == cloakroom.StateStored
			states = states[1:]
		}
		if stored {
			imp.reject(*it.mask)
		} else {
			others = append(others, it)
		}
	}
	return others, nil
}

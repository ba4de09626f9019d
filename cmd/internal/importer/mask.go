package importer

import (
	"context"
	"fmt"
	"slices"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/internal/rows"
)

const (
	reasonMask         = "is a mask, and not the true value: use an export that is not masked"
	reasonMaskReplaces = "is a mask, which would replace the stored value: use an export that is not masked"
	reasonZeroReplaces = "is 0 or false in a file with masks, and so may be a mask too: use an export that is not masked"
)

// mayReplace reports whether a row can change the values of a stored person.
func (imp *Importer) mayReplace() bool { return imp.cfg.Key != "" && imp.cfg.Journal == nil }

// findMask reports whether any row of the file has a mask.
func (imp *Importer) findMask() (found bool) {
	if imp.cfg.File.BeginsWithMasks() {
		return true
	}
	_ = imp.cfg.File.Preview(func(row *rows.Row) bool { // the import reports a read error when it gets there
		found = len(row.Masked) > 0
		return !found
	})
	if found || imp.cfg.KnownMasked == nil {
		return found
	}
	return imp.cfg.KnownMasked()
}

// guardMasks keeps the masks of a row from replacing stored values. In an update they become bad values.
// A deposit may be for a new person, so there it marks the item for [Importer.rejectMasked].
func (imp *Importer) guardMasks(row *rows.Row, entry *item) {
	if imp.cfg.Update == nil {
		imp.warnOfMasks(row)
	}
	if !imp.mayReplace() {
		return
	}
	var faults []rows.Fault
	for _, field := range row.Masked {
		faults = append(faults, imp.faultOf(row, field, reasonMaskReplaces))
	}
	for _, cell := range row.Cells {
		if cell.OnlyZeros() && (len(row.Masked) > 0 || imp.fileHasMask()) {
			row.Masked = append(row.Masked, cell.Field)
			faults = append(faults, imp.faultOf(row, cell.Field, reasonZeroReplaces))
		}
	}
	if len(faults) == 0 {
		return
	}
	if imp.cfg.Update == nil {
		entry.mask = &faults[0]
		return
	}
	row.Bad = append(faults, row.Bad...)
	row.Cells = slices.DeleteFunc(row.Cells, func(c rows.Cell) bool { return slices.Contains(row.Masked, c.Field) })
}

func (imp *Importer) faultOf(row *rows.Row, field int, reason string) rows.Fault {
	return rows.Fault{Line: row.Line, Column: imp.cfg.Fields[field].Column, Reason: reason}
}

// warnOfMasks warns once of each column with a mask.
func (imp *Importer) warnOfMasks(row *rows.Row) {
	const warning = "warning: column %s has masks, first in line %d. A new person gets the mask instead of a true value."
	for _, field := range row.Masked {
		if !slices.Contains(imp.warnedOfMask, field) {
			imp.warnedOfMask = append(imp.warnedOfMask, field)
			imp.cfg.WarnOfMask(fmt.Sprintf(warning, imp.cfg.Fields[field].Column, row.Line))
		}
	}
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

package importer

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"regexp"
	"slices"

	"cloakroom"
	"cloakroom/client/sealed"
	"cloakroom/cmd/internal/rows"
	"cloakroom/internal/jsonscan"
)

// addRow appends a row to the batch, or returns the fault that rejects it. unreadable is the reader's
// fault, if any. A row whose key is in the map is counted as skipped, except in a restore.
func (imp *Importer) addRow(row *rows.Row, unreadable *rows.Fault, b *batch) *rows.Fault {
	it := item{line: row.Line, subject: string(row.Subject)}
	// A bad row reserves its key too. Otherwise a later row could get the key, and the next run would
	// skip the bad row as imported.
	reason := imp.identify(row, &it)
	switch {
	case unreadable != nil:
		return unreadable
	case reason != "":
		return &rows.Fault{Line: row.Line, Column: imp.cfg.Key, Reason: reason}
	case len(it.subject) > cloakroom.MaxSourceBytes:
		return &rows.Fault{Line: row.Line, Reason: fmt.Sprintf("the source is longer than %d bytes", cloakroom.MaxSourceBytes)}
	}
	if it.subject != "" && (imp.cfg.Journal != nil || imp.cfg.Key == "") { // only a source's first row may take its person
		it.mayLink = imp.subjects.add(imp.hasher.sum(row.Subject)) && !it.inMap
	}
	noChange := imp.mayReplace() && (it.subject != "" || imp.cfg.Update != nil) && len(row.Cells) == 0 && len(row.Bad) == 0
	if it.inMap && !imp.cfg.Restore || noChange {
		imp.skipped.Add(1)
		b.tieLater(&it)
		return nil
	}
	if row.Doubt != "" && len(row.Cells) > 0 {
		return &rows.Fault{Line: row.Line, Reason: row.Doubt}
	}
	if imp.mayReplace() {
		imp.guardStored(row, &it)
	}
	if fault := imp.convert(row, &it); fault != nil {
		return fault
	}
	imp.appendItem(row, &it, b)
	return nil
}

// identify sets the item's pseudonym from the row's key, or returns the reason why the key is invalid.
func (imp *Importer) identify(row *rows.Row, entry *item) (reason string) {
	var d digest
	switch j := imp.cfg.Journal; {
	case len(row.Key) == 0:
		return ""
	case j != nil:
		if reason := checkKey(row.Key); reason != "" {
			return reason
		}
		d, entry.id, entry.inMap = j.find(row)
		if !entry.inMap {
			entry.id = j.derivePseudonym(row.Key)
		}
		if !entry.inMap && rows.Rounded(row.Key) {
			return "is a number that a spreadsheet has rounded: export the column as text"
		}
	default:
		var err error
		if entry.id, err = rows.ParseID(row.Key); err != nil {
			return err.Error()
		}
		d = imp.hasher.sum(entry.id[:])
	}
	if !imp.seen.add(d) {
		return "an earlier row has the same value"
	}
	if entry.inMap {
		imp.keysInMap++
	}
	return ""
}

// seal encrypts a value for the readers of its field. If the value must be bound to the pseudonym and the item has none yet, seal
// generates a random one. Values are sealed once, when the body is built, so a retry sends the same bytes.
func (imp *Importer) seal(f *Field, value []byte, row *rows.Row, entry *item) (_ []byte, reason string) {
	switch {
	case len(f.Readers) == 0:
		return nil, "is for a sealed field, whose readers were not given"
	case sealed.Valid(string(value)): // the reader lets it pass in the API's form
		return nil, "is ciphertext: export it with the private key"
	case imp.cfg.Context != "" && len(row.Context) == 0:
		return nil, "cannot be sealed, because the column " + imp.cfg.Context + " is empty"
	case imp.cfg.Context == "" && entry.id == cloakroom.Pseudonym{}:
		rand.Read(entry.id[:]) // not Config.Rand, which the senders use
		entry.id.SetRandomForm()
	}
	text, err := sealed.Seal(f.Readers, f.Label, cmp.Or(string(row.Context), entry.id.String()), string(value))
	if err != nil {
		return nil, err.Error()
	}
	return []byte(text), ""
}

var duration = regexp.MustCompile(`^"(\d+[ywdhms])+"$`)

// convert converts the cells of a row to their stored form, and moves the bad ones to row.Bad.
// It returns a fault if the whole row must be rejected.
func (imp *Importer) convert(row *rows.Row, entry *item) *rows.Fault {
	total := 0
	for i := range row.Cells {
		cell := &row.Cells[i]
		field, reason := &imp.cfg.Fields[cell.Field], ""
		if field.Convert != nil {
			cell.Value, reason = field.Convert(cell.Value)
		}
		if field.Sealed {
			cell.Value, reason = imp.seal(field, cell.Value, row, entry)
		}
		switch {
		case reason != "":
		case field.Sealed && field.MaxBytes > 0 && len(cell.Value) > field.MaxBytes:
			reason = fmt.Sprintf("longer than %d bytes once it is sealed", field.MaxBytes)
		case cell.Raw && jsonscan.Check(cell.Value) == jsonscan.TooDeep:
			reason = fmt.Sprintf("has more than %d levels", jsonscan.MaxDepth)
		case cell.Raw && len(cell.Value) > jsonscan.MaxOpenNames && jsonscan.Check(cell.Value) == jsonscan.TooMany:
			reason = fmt.Sprintf("has more than %d members", jsonscan.MaxOpenNames)
		case field.MaxBytes > 0 && len(cell.Value) > field.MaxBytes:
			reason = fmt.Sprintf("longer than %d bytes", field.MaxBytes)
		case len(cell.Value) > cloakroom.MaxSubjectBytes && imp.cfg.SkipBadValues:
			reason = fmt.Sprintf("longer than %d bytes", cloakroom.MaxSubjectBytes)
		default:
			total += len(cell.Value)
			continue
		}
		cell.Value = nil
		row.Bad = append(row.Bad, rows.Fault{Line: row.Line, Column: field.Column, Reason: reason})
	}
	if len(row.Bad) > 0 {
		row.Cells = slices.DeleteFunc(row.Cells, func(c rows.Cell) bool { return c.Value == nil })
	}
	switch good := row.Cells; {
	case len(row.Bad) > 0 && (!imp.cfg.SkipBadValues || len(good) == 0):
		return &row.Bad[0]
	case len(good) == 0:
		return &rows.Fault{Line: row.Line, Reason: "no field has a value"}
	case total > cloakroom.MaxSubjectBytes:
		return &rows.Fault{Line: row.Line, Reason: fmt.Sprintf("the values have more than %d bytes together", cloakroom.MaxSubjectBytes)}
	case row.TTL != nil && row.TTL[0] == '"' && !duration.Match(row.TTL):
		return &rows.Fault{Line: row.Line, Column: "ttl", Reason: "is not a duration with a unit, such as 24h, 30d or 1y"}
	case row.TTL != nil && len(row.Bad) > 0:
		row.TTL = ttlOf(row.TTL, func(name string) bool {
			field := imp.field(name) // an unknown name stays, for the server to refuse
			return field < 0 || slices.ContainsFunc(good, func(c rows.Cell) bool { return c.Field == field })
		})
	}
	return nil
}

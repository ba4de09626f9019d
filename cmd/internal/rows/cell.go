package rows

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// PseudonymColumn is the name of the column of pseudonyms, in an export and in the map file that an import writes.
const PseudonymColumn = "pseudonym"

var (
	// notText matches numbers, times, truth values, nulls and JSON, before which exporting programs put no apostrophe.
	notText = regexp.MustCompile(`^([-+]?\d[-+\d.,:/ TZ]*|(?i:true|false|null)|\\N|[\[{].*[\]}])$`)
	// cellError matches a spreadsheet's errors in its many languages.
	cellError = regexp.MustCompile(`^#(N/[ABD]|NV|Н/Д|[¡¿]?[\p{Lu}/0]{3,}[!?]|#{3,})$`)
	// rounded matches a long number that a spreadsheet has rounded to scientific notation.
	rounded = regexp.MustCompile(`^\d([.,]\d+)?[Ee]\+\d\d+$`)
)

// setCell puts a cell into a slot. It strips the apostrophe or ="…" that kept the cell a text in a
// spreadsheet, and marks values that a program has damaged as bad.
func (t *table) setCell(s *slot, cell []byte) {
	s.isText = false
	cell = unguardFormulas(cell)
	if t.export {
		if value, ok := t.exportedValue(s, cell); ok {
			t.setExact(s, value)
			return
		}
	}
	cell = trim(cell)
	doubt := ""
	switch n := len(cell); {
	case n == 0:
	case cell[0] == '\'':
		cell, s.isText, doubt = t.unmark(s, cell)
	case cell[0] == '=' && n > 2 && cell[1] == '"' && bytes.IndexByte(cell[2:], '"') == n-3:
		cell = cell[2 : n-1]
	}
	t.setText(s, cell)
	if len(s.value) == 0 {
		return
	}
	if doubt != "" {
		t.doubt(s, doubt, "remove it"+orAsJSON)
	}
	t.checkFloated(s)
	switch {
	case s == t.key && isCellError(cell) && !slices.Contains(t.cfg.Null, ""):
		s.bad = reasonCellError
	case s == t.key:
	case t.cfg.KeyIsID && s.field != "" && isCellError(cell): // whatever --null keeps, an error replaces no stored value
		s.bad = reasonCellError + ", or name it with --null TEXT"
	case t.cfg.Null == nil && nullWord(cell), isCellError(cell) && !slices.Contains(t.cfg.Null, ""):
		s.bad = "is a program's word for a missing value: name it with --null TEXT, or keep it with --null ''"
	case s.json && strings.IndexByte(`{["`, cell[0]) >= 0, s.json && !s.named:
	case t.cfg.Backslash == backslashUnclear && bytes.IndexByte(cell, '\\') >= 0:
		s.bad = "has a backslash that may be an escape of MySQL or PostgreSQL: give --backslash escape or --backslash text"
	case Rounded(cell):
		s.bad = "is a number that a spreadsheet has rounded: export the column as text"
	}
}

// nullWord reports whether text is a program's word for a missing value. It matches exact spellings
// only, because Null and Nan are names.
func nullWord(text []byte) bool {
	switch string(text) {
	case "NULL", "(null)", "(NULL)", "[NULL]", "<null>", "NaN", "<NA>":
		return true
	}
	return false
}

// pythonWord reports whether text is what Python's str makes of a missing value. It can also be a name or an answer.
func pythonWord(text []byte) bool {
	return string(text) == "nan" || string(text) == "None" || string(text) == "NaT"
}

func isCellError(text []byte) bool { return len(text) > 0 && text[0] == '#' && cellError.Match(text) }

// Rounded reports whether text has the form 1.23457E+11.
func Rounded(text []byte) bool {
	n := len(text)
	return n > 4 && (text[n-3] == '+' || text[n-4] == '+') && rounded.Match(text)
}

// NeedsApostrophe reports whether a spreadsheet could mistake text for a formula, or an import could
// mistake it for a missing or damaged value. It skips leading apostrophes, so that an added
// apostrophe can always be removed again.
func NeedsApostrophe(text []byte) bool {
	text = bytes.TrimLeftFunc(text, func(r rune) bool { return r == '\'' || unicode.IsSpace(r) })
	first, _ := utf8.DecodeRune(text)
	return strings.ContainsRune(formulaSigns, first) || string(text) == `\N` || nullWord(text) || isCellError(text) || Rounded(text)
}

// allMarked reports whether every filled text cell below the header begins with
// an apostrophe, as in the exports of Auth0 and Odoo.
func allMarked(src records, headerLine int) (marked bool) {
	for {
		cells, line, _, err := src.Record()
		if _, bad := err.(*Fault); err != nil && !bad {
			return marked
		}
		for _, cell := range cells {
			switch cell = trim(cell); {
			case len(cell) == 0 || line <= headerLine:
			case cell[0] == '\'':
				marked = marked || !elided.Match(cell)
			case !notText.Match(cell):
				return false
			}
		}
	}
}

// AppendCell appends a cell of CSV, quoted where it must be.
func AppendCell(dst, cell []byte) []byte {
	for _, c := range cell {
		if c == '"' || c == ',' || c == ';' || c < ' ' { // spreadsheets also split at semicolons and tabs
			dst = append(dst, '"')
			dst = append(dst, bytes.ReplaceAll(cell, []byte(`"`), []byte(`""`))...)
			return append(dst, '"')
		}
	}
	return append(dst, cell...)
}

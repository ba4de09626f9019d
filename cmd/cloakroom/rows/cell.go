package rows

import (
	"bytes"
	"regexp"
	"strings"
)

// PseudonymColumn names the pseudonyms in a map and in an export.
const PseudonymColumn = "pseudonym"

var (
	// notText matches numbers, times and truth values, which get no apostrophe.
	notText = regexp.MustCompile(`^([-+]?\d[-+\d.,:/ TZ]*|(?i:true|false|null)|\\N|[\[{].*[\]}])$`)
	// elided matches names such as 't Hooft and 's-Gravesande.
	elided = regexp.MustCompile(`^'(?i:[tsn])[ -]`)
	// rounded matches what a spreadsheet leaves of a long number.
	rounded = regexp.MustCompile(`^\d([.,]\d+)?[Ee]\+\d\d+$`)
)

// setCell puts a cell into a slot, without what was added to keep it text.
func (t *table) setCell(s *slot, cell []byte) {
	cell = trim(cell)
	switch n := len(cell); {
	case n == 0:
	case cell[0] == '\'' && (t.export && Formula(cell) || t.marked()):
		cell = trim(cell[1:])
	case cell[0] == '=' && n > 2 && cell[1] == '"' && bytes.IndexByte(cell[2:], '"') == n-3:
		cell = cell[2 : n-1]
	}
	if t.setText(s, cell); len(s.value) == 0 {
		return
	}
	switch string(cell) {
	case "NULL", "NaN", "#N/A", "#NV", "#REF!", "#VALUE!", "#WERT!", "#NAME?", "#DIV/0!", "#NUM!", "#NULL!", "#ERROR!":
		if t.cfg.Null == nil && s != t.key {
			s.bad = "is a program's word for a missing value: name it with --null TEXT, or keep it with --null ''"
		}
	}
	switch {
	case s.json || s == t.key:
	case t.cfg.Backslash == backslashUnclear && bytes.IndexByte(cell, '\\') >= 0:
		s.bad = "has a backslash that may be an escape of MySQL or PostgreSQL: give --backslash escape or --backslash text"
	case Rounded(cell):
		s.bad = "is a number that a spreadsheet has rounded: export the column as text"
	}
}

// Rounded reports whether text has the form 1.23457E+11.
func Rounded(text []byte) bool {
	n := len(text)
	return n > 4 && (text[n-3] == '+' || text[n-4] == '+') && rounded.Match(text)
}

// Formula reports whether a spreadsheet could take text for a formula. It looks
// past apostrophes, so that adding one to such a text can always be undone.
func Formula(text []byte) bool {
	text = bytes.TrimLeft(text, "' \t\r\n")
	return len(text) > 0 && strings.IndexByte("=+-@", text[0]) >= 0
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

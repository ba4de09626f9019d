package rows

import (
	"bytes"
	"regexp"
)

const (
	// formulaSigns are the characters with which a spreadsheet begins a formula.
	formulaSigns = "-=+@＝＋－＠"
	// cellEnds are the characters other than the comma at which a spreadsheet may end a cell.
	cellEnds = ";|\t\r\n"
	// formulaGuard keeps the rest of a cell a text. An import turns the tabs of a value into spaces, so the tab tells
	// this apostrophe from one that belongs to the value.
	formulaGuard = "\t'"
)

var (
	innerFormula   = regexp.MustCompile(`([` + cellEnds + `][\s\pZ"]*)([` + formulaSigns + `])`)
	guardedFormula = regexp.MustCompile(formulaGuard + `([` + formulaSigns + `])`)
)

// GuardFormulas keeps each later part of a cell from becoming a formula. Quotes cannot do that: a spreadsheet that
// assumes another separator than the comma does not see them, and splits the cell. [NeedsApostrophe] covers the first part.
func GuardFormulas(cell []byte) []byte {
	if !bytes.ContainsAny(cell, cellEnds) {
		return cell
	}
	return innerFormula.ReplaceAll(cell, []byte("${1}"+formulaGuard+"${2}"))
}

// unguardFormulas undoes [GuardFormulas].
func unguardFormulas(cell []byte) []byte {
	if !bytes.Contains(cell, []byte(formulaGuard)) {
		return cell
	}
	return guardedFormula.ReplaceAll(cell, []byte("${1}"))
}

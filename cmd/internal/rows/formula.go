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
	guardedFormula = regexp.MustCompile(`([` + cellEnds + `][\s\pZ"]*)` + formulaGuard + `([` + formulaSigns + `])`)
	// plainBullet matches a line of a list that has only words and numbers. It can call no function and no program. Nor can it
	// take one from the next cell, because it does not end with an operator.
	plainBullet = regexp.MustCompile(`^\n[\n ]*- [\pL\pM\pN ,.-]*[\pL\pM\pN]\.?(\n|$)`)
)

// GuardFormulas keeps each later part of a cell from becoming a formula. Quotes cannot do that: a spreadsheet that
// assumes another separator than the comma does not see them, and splits the cell. [NeedsApostrophe] covers the first part.
func GuardFormulas(cell []byte) []byte {
	if !bytes.ContainsAny(cell, cellEnds) {
		return cell
	}
	var guarded []byte
	done := 0
	for _, match := range innerFormula.FindAllSubmatchIndex(cell, -1) {
		start := match[0]
		sign := match[4]
		if !plainBullet.Match(cell[start:]) {
			guarded = append(guarded, cell[done:sign]...)
			guarded = append(guarded, formulaGuard...)
			done = sign
		}
	}
	return append(guarded, cell[done:]...)
}

// GuardDoubtful marks a stored value that an import would otherwise reject as doubtful, such as null or 4711.0.
func GuardDoubtful(value []byte, isJSON bool) []byte {
	if !needsGuard(value, isJSON) {
		return value
	}
	return append([]byte(formulaGuard), value...)
}

func needsGuard(value []byte, isJSON bool) bool {
	marked := bytes.HasPrefix(value, []byte("'")) && !elided.Match(value)
	doubtful := isJoined(value)
	if !doubtful && !isJSON {
		doubtful = marked || string(value) == "null" || floated.Match(value)
	}
	return doubtful && !NeedsApostrophe(value)
}

// exportedValue returns the value of a cell that an export has marked at its start. A mark counts only where an export would
// write one, because other programs also put a tab before text.
func (t *table) exportedValue(s *slot, cell []byte) (value []byte, ok bool) {
	if value, ok = bytes.CutPrefix(cell, []byte(formulaGuard)); ok && s.field != "" && needsGuard(value, false) {
		return trim(value), true
	}
	cell = trim(cell)
	value, ok = bytes.CutPrefix(cell, []byte("'"))
	return trim(value), ok && NeedsApostrophe(cell) && !t.marked()
}

// unguardFormulas undoes [GuardFormulas]. It serves every table, because a left join need not have the column pseudonym.
func unguardFormulas(cell []byte) []byte {
	if !bytes.Contains(cell, []byte(formulaGuard)) {
		return cell
	}
	return guardedFormula.ReplaceAll(cell, []byte("${1}${2}"))
}

package rows

import (
	"regexp"
	"strings"

	"cloakroom/internal/fieldtype"
)

// elided matches names such as 't Hooft and 's-Gravesande.
var elided = regexp.MustCompile(`^'(?i:[tsn])[ -]`)

// unmark returns the value of a cell that begins with an apostrophe. It removes one that a program has added
// to keep the cell a text in a spreadsheet. isText means that the value must not become a number of JSON.
// doubt is set if an apostrophe stays that may be no part of the value.
func (t *table) unmark(s *slot, cell []byte) (value []byte, isText bool, doubt string) {
	rest := trim(cell[1:])
	switch {
	case t.marked():
		if len(rest) > 0 && rest[len(rest)-1] == '\'' {
			doubt = "ends with an apostrophe, which may be a quote"
		}
		return rest, false, doubt
	case s == t.key && t.cfg.KeyIsID:
	case s.typ == fieldtype.Phone: // its conversion removes the apostrophe
	case s.json && !s.named: // rejected, because it is not JSON
	case s.field != "" && !t.export && isCode(rest):
		return rest, true, ""
	case !elided.Match(cell):
		doubt = "begins with an apostrophe, which a program may have added"
	}
	return cell, false, doubt
}

// isCode reports whether text looks like an id, a postcode or a phone number. Years such as '69 and '69-70 do not.
func isCode(text []byte) bool {
	digits := 0
	run := 0
	longestRun := 0
	for _, c := range text {
		switch {
		case isDigit(c):
			digits++
			run++
			longestRun = max(longestRun, run)
		case strings.IndexByte("+-()./ ", c) >= 0:
			run = 0
		default:
			return false
		}
	}
	return longestRun > 2 || digits > 4
}

package rows

import (
	"regexp"
	"strings"

	"cloakroom/internal/fieldtype"
)

const (
	noteApostrophe = "the apostrophe before a number is removed, here and below. " +
		"To keep it, write the cell as =\"'123\""

	warnApostrophe = "begins with an apostrophe, which is stored: " +
		"if it is not part of the value, remove it from the file"
	warnKeyApostrophe = "begins with an apostrophe, which stays, because this column names people: " +
		"if your ids have none, remove it from the file before the first import, or allow for it where you use them"
	warnQuotes = "ends with an apostrophe, which stays: " +
		"if the file uses apostrophes as quotes, export it with double quotes"
)

// elided matches names such as 't Hooft and 's-Gravesande.
var elided = regexp.MustCompile(`^'(?i:[tsn])[ -]`)

// unmark returns the value of a cell that begins with an apostrophe. It removes one that a program has added
// to keep the cell a text in a spreadsheet. isText means that the value must not become a number of JSON.
func (t *table) unmark(s *slot, cell []byte) (value []byte, isText bool) {
	rest := trim(cell[1:])
	switch {
	case t.marked():
		if len(rest) > 0 && rest[len(rest)-1] == '\'' {
			t.warn(s, warnQuotes)
		}
		return rest, false
	case s == t.key && t.cfg.KeyIsID:
	case s.field == "":
		t.warn(s, warnKeyApostrophe)
	case s.typ == fieldtype.Phone: // its conversion removes the apostrophe
	case s.json && !s.named: // rejected, because it is not JSON
	case !t.export && isCode(rest):
		t.tell(s, "", noteApostrophe)
		return rest, true
	case !elided.Match(cell):
		t.warn(s, warnApostrophe)
	}
	return cell, false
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

package rows

import (
	"bytes"
	"regexp"
	"slices"
)

// orAsJSON ends the remedy for a doubt about a value that can also be right.
const orAsJSON = `, or if it is right, import the row as JSON in the API's form: {"fields": {…}}`

// floated matches a whole number as pandas writes it in a column with gaps.
var floated = regexp.MustCompile(`^\d+\.0$`)

// doubt marks a value as bad because the file may mean another one. Keys, sources and contexts stay as they are, because
// earlier imports depend on their bytes. They get one warning for each cause.
func (m *mapping) doubt(s *slot, cause, remedy string) {
	switch {
	case s.bad != "":
	case s.field != "":
		s.bad = cause + ": " + remedy
	case !slices.Contains(s.warned, cause):
		s.warned = append(s.warned, cause)
		place := Fault{Line: m.line, Column: s.name, Reason: cause}
		m.cfg.Note("warning: " + place.Error() + ". This column names people, so it is used as it is.")
	}
}

// checkText doubts a text that a program has written in place of no value, or of several.
func (m *mapping) checkText(s *slot) {
	isWord := string(s.value) == "null" || (s == m.key && (nullWord(s.value) || pythonWord(s.value)))
	if isWord && s.takesText() && !slices.Contains(m.cfg.Null, "") {
		m.doubt(s, "is a program's word for a missing value", "give --null null, or keep it with --null ''")
	}
	if isJoined(s.value) {
		m.doubt(s, "has several values joined by ' ::: '", "keep one of them"+orAsJSON)
	}
}

// checkFloated doubts a number such as 4711.0.
func (m *mapping) checkFloated(s *slot) {
	if bytes.HasSuffix(s.value, []byte(".0")) && s.takesText() && floated.Match(s.value) {
		m.doubt(s, "ends in .0, as a program writes digits that it took for a number", "export the column as text"+orAsJSON)
	}
}

// isJoined reports whether a trimmed text has the separator of Google Contacts. The first or last value can be empty.
func isJoined(text []byte) bool {
	if bytes.IndexByte(text, ':') < 0 {
		return false
	}
	before, after, found := bytes.Cut(text, []byte(":::"))
	return found && (len(before) == 0 || before[len(before)-1] == ' ') && (len(after) == 0 || after[0] == ' ')
}

package importer

import (
	"bytes"
	"errors"
	"regexp"
	"strconv"
	"strings"

	"cloakroom/cmd/internal/rows"
)

// ErrResaved means that a spreadsheet has changed the keys of the map or the file.
var ErrResaved = errors.New("a spreadsheet seems to have saved the map or the file")

var (
	zeroFraction = regexp.MustCompile(`^\d+[.,]00?$`)
	thousands    = regexp.MustCompile(`^\d{1,3}([,.]\d{3})+$`)
	decimal      = regexp.MustCompile(`^-?\d*\.?\d+([Ee][-+]?\d+)?$`)
	dateLike     = regexp.MustCompile(`^(?i:(\d\d?|(19|20)\d\d)[-/.:]\d\d?([-/.:]\d{1,4})?|(\d\d?[-. ]*)?(jan|feb|m[aä]r|apr|ma[yi]|jun|jul|aug|sep|o[ck]t|nov|de[cz])(t|ch)?[-. ]*\d{0,4})$`)
	numerals     = regexp.MustCompile(`\d\d?`)
	letters      = regexp.MustCompile(`\pL+`)
)

// spreadsheetDigits is how many digits of a number a spreadsheet keeps.
const spreadsheetDigits = 15

// unmatchedKeys summarizes the keys that only the file has, or only the map. A key that a spreadsheet
// has changed is unmatched on both sides, and the two spellings resemble each other.
type unmatchedKeys struct {
	values digestSet       // digests of the keys as a spreadsheet reads them
	dates  map[string]bool // layouts such as 9/9/99

	formula, number, long, rounded, precise bool
}

// add records a key, and returns the digest of its value as a spreadsheet reads it.
func (s *unmatchedKeys) add(key []byte, h hasher) digest {
	text := strings.TrimLeft(string(bytes.TrimSpace(key)), "'+")
	if len(text) <= len("31. Sept 2000") && !allDigits(text) && dateLike.MatchString(text) {
		if s.dates == nil {
			s.dates = map[string]bool{}
		}
		s.dates[letters.ReplaceAllString(numerals.ReplaceAllString(text, "9"), "a")] = true
	}
	text = spreadsheetValue(text)
	s.formula = s.formula || strings.HasPrefix(text, "=")
	s.number = s.number || allDigits(text) || strings.HasPrefix(text, "#")
	switch {
	case rows.Rounded(key):
		s.rounded = true
	case allDigits(text) && len(text) > spreadsheetDigits:
		s.long, s.precise = true, s.precise || len(strings.TrimRight(text, "0")) > spreadsheetDigits
		s.values.add(h.sum([]byte("\x00" + text[:spreadsheetDigits-1])))
	case allDigits(text) && len(text) > 9:
		s.long = true
	}
	d := h.sum([]byte(text))
	s.values.add(d)
	return d
}

func allDigits(text string) bool { return text != "" && strings.Trim(text, "0123456789") == "" }

// spreadsheetValue gives one spelling to all texts that are the same number. It
// also drops backslashes, which older maps have kept from escaped files.
func spreadsheetValue(text string) string {
	switch {
	case allDigits(text):
	case strings.EqualFold(text, "true"), strings.EqualFold(text, "false"):
		return strings.ToLower(text)
	case text == "" || text[0] > '9':
		return strings.ReplaceAll(text, `\`, "")
	case zeroFraction.MatchString(text):
		text = text[:strings.IndexAny(text, ".,")]
	case thousands.MatchString(text):
		text = strings.ReplaceAll(strings.ReplaceAll(text, ",", ""), ".", "")
	case decimal.MatchString(text):
		if number, err := strconv.ParseFloat(text, 64); err == nil {
			return strconv.FormatFloat(number, 'f', -1, 64)
		}
	default:
		return text
	}
	return strings.TrimLeft(text[:len(text)-1], "0") + text[len(text)-1:]
}

// mayHaveBecome reports whether a spreadsheet may have turned keys of s into keys of other, in a way
// that loses their value.
func (s *unmatchedKeys) mayHaveBecome(other *unmatchedKeys) bool {
	for layout := range s.dates {
		if other.dates != nil && !other.dates[layout] {
			return true
		}
	}
	if s.precise && other.long && !other.precise { // a spreadsheet turns the digits from the 16th on into zeros
		for _, d := range other.values.cells {
			if d != (digest{}) && s.values.has(d) {
				return true
			}
		}
	}
	return s.formula && other.number && !other.formula || s.long && other.rounded
}

package rows

import (
	"bytes"
	"regexp"

	"github.com/go-json-experiment/json/jsontext"
)

// maskedText matches what record.Mask makes of a value, also after the apostrophe that an export adds.
var maskedText = regexp.MustCompile(`(?s)^'?(` +
	`([\pM\p{Cf}]*.[\pM\p{Cf}]*)?\*\*\*` + // a text, or a sealed value
	`|.*@\*\*\*\.[^.]*` + // an e-mail address
	`|\+?\*\*\*\d\d` + // a phone number
	`|\d{4}-\*\*-\*\*` + // a date
	`)$`)

// masked reports whether a column that fills the field holds a mask. A joined value would no longer show that.
func (t *target) masked() bool {
	for i := range t.from {
		for _, s := range t.from[i].slots {
			if bytes.IndexByte(s.value, '*') < 0 {
				continue
			}
			if maskedText.Match(s.value) || (s.json && hasMaskedString(s.value)) {
				return true
			}
		}
	}
	return false
}

// hasMaskedString reports whether JSON has the string of a mask. One is enough: the others may have been edited.
func hasMaskedString(value []byte) bool { return bytes.Contains(value, []byte(`"***"`)) }

// OnlyZeros reports whether the cell is JSON that has 0 or false, and no other number, boolean or string.
// A mask of numbers and booleans looks like that, but so can a true value.
func (c *Cell) OnlyZeros() bool {
	if !c.Raw {
		return false
	}
	zeros, others := countScalars(c.Value)
	return zeros > 0 && others == 0
}

// countScalars counts the values inside valid JSON that are 0 or false, and the others except null.
// It stops at the first of the others.
func countScalars(value []byte) (zeros, others int) {
	switch jsontext.Value(value).Kind() {
	case '{', '[':
		for _, inner := range members(value) {
			innerZeros, innerOthers := countScalars(inner)
			zeros += innerZeros
			if innerOthers > 0 {
				return zeros, innerOthers
			}
		}
		return zeros, 0
	case 'n':
		return 0, 0
	}
	switch string(bytes.TrimSpace(value)) {
	case "0", "false", "0.0", `"FALSE"`, `"False"`: // spreadsheets and pandas write the last three
		return 1, 0
	}
	return 0, 1
}

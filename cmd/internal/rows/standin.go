package rows

import (
	"bytes"
	"encoding/json/jsontext"
	"regexp"
	"slices"

	"cloakroom/client/sealed"
)

// maskedText matches what record.Mask makes of a value, also after the apostrophe that an export adds.
var maskedText = regexp.MustCompile(`(?s)^'?(` +
	`([\pM\p{Cf}]*.[\pM\p{Cf}]*)?\*\*\*` + // a text, or a sealed value
	`|.*@\*\*\*\.[^.]*` + // an e-mail address
	`|\+?\*\*\*\d\d` + // a phone number
	`|\d{4}-\*\*-\*\*` + // a date
	`)$`)

// openError matches what an export writes for a sealed value that it cannot open, also after jq or Python.
var openError = regexp.MustCompile(`^\{\s*["']error["']\s*:\s*["']open field `)

const (
	reasonMask       = "is a mask: use an export that is not masked" + orAsJSON
	reasonCiphertext = "is ciphertext: export it with the private key"
	reasonOpenError  = "stands for a value that an export could not open: export it with its key and context"
)

// findStandIn returns a slot of the field that has a mask, an error or ciphertext in place of a value, and says which.
// A joined value would no longer show that.
func (t *target) findStandIn() (_ *slot, reason string) {
	for i := range t.from {
		for _, s := range t.from[i].slots {
			value := s.value
			if s.json && len(value) > 0 && value[0] == '"' {
				if text, err := jsontext.AppendUnquote(nil, value); err == nil {
					value = text
				}
			}
			switch {
			case len(value) == 0:
			case HasAsteriskMask(value, s.json):
				return s, reasonMask
			case value[0] == '{' && openError.Match(value):
				return s, reasonOpenError
			case bytes.HasPrefix(value, []byte("AQ")) && sealed.Valid(string(value)): // the prefix avoids decoding most values
				return s, reasonCiphertext
			}
		}
	}
	return nil, ""
}

// maybeMissing reports whether a slot of the field has a word for no value that is taken as text.
func (m *mapping) maybeMissing(t *target) bool {
	if m.apiForm || slices.Contains(m.cfg.Null, "") {
		return false
	}
	for i := range t.from {
		for _, s := range t.from[i].slots {
			inForeignJSON := m.inJSON && !m.export && (nullWord(s.value) || string(s.value) == `\N`)
			if inForeignJSON || pythonWord(s.value) {
				return true
			}
		}
	}
	return false
}

// letsPass reports whether what looks like a stand-in is a true value of the current record.
func (m *mapping) letsPass(field int, reason string) bool {
	return m.apiForm || (reason == reasonMask && m.export && m.cfg.mostlyPlain(field))
}

// mostlyPlain reports whether a field has more plain values than masks. In a masked export it has none, unless somebody has
// edited the file.
func (f *File) mostlyPlain(field int) bool {
	if f.counting {
		return true // the count needs the masks as cells
	}
	if f.plainLead == nil {
		f.plainLead = make([]int, len(f.cfg.Fields))
		f.counting = true
		_ = f.Preview(f.countPlain) // the import reports a read error when it gets there
		f.counting = false
	}
	return f.plainLead[field] > 0
}

func (f *File) countPlain(row *Row) bool {
	for _, cell := range row.Cells {
		if cell.StandIn {
			f.plainLead[cell.Field]--
		} else if !cell.OnlyZeros() {
			f.plainLead[cell.Field]++
		}
	}
	return true
}

// HasAsteriskMask reports whether a text is a mask, or JSON has a masked string.
func HasAsteriskMask(value []byte, isJSON bool) bool {
	if bytes.IndexByte(value, '*') < 0 {
		return false
	}
	return maskedText.Match(value) || (isJSON && hasMaskedString(value))
}

// hasMaskedString reports whether JSON has the string of a mask. One is enough: the others may have been edited.
// A program that takes JSON for text, as SQLite does, has escaped its quotes.
func hasMaskedString(value []byte) bool {
	return bytes.Contains(value, []byte(`"***"`)) || bytes.Contains(value, []byte(`\"***\"`))
}

// maskInFile matches a masked text, e-mail address or date between the other cells of a file.
var maskInFile = regexp.MustCompile(`[,;|\t"]\pL\*\*\*[,;|\t"\r\n]|@\*\*\*\.|\d{4}-\*\*-\*\*`)

// BeginsWithMasks reports whether the first rows of a text file have a mask, even in a column that is not imported.
func (f *File) BeginsWithMasks() bool {
	return !f.workbook && maskInFile.Match(head(f.text(f.in.preview()), 64<<10))
}

// OnlyZeros reports whether the cell is JSON that has 0 or false, and no other number, boolean or string.
// A mask of numbers and booleans looks like that, but so can a true value.
func (c *Cell) OnlyZeros() bool {
	if !c.Raw {
		return false
	}
	zeros, others := CountScalars(c.Value)
	return zeros > 0 && others == 0
}

// CountScalars counts the values inside valid JSON that are 0 or false, and the others except null.
// It stops at the first of the others.
func CountScalars(value []byte) (zeros, others int) {
	switch jsontext.Value(value).Kind() {
	case '{', '[':
		for _, inner := range members(value) {
			innerZeros, innerOthers := CountScalars(inner)
			zeros += innerZeros
			if innerOthers > 0 {
				return zeros, innerOthers
			}
		}
		return zeros, 0
	case '"': // a program may have turned the JSON into text
		if text, err := jsontext.AppendUnquote(nil, value); err == nil && jsontext.Value(text).IsValid() {
			return CountScalars(text)
		}
	case 'n':
		return 0, 0
	}
	switch string(bytes.TrimSpace(value)) {
	case "0", "false", "0.0", `"FALSE"`, `"False"`: // spreadsheets and pandas write the last three
		return 1, 0
	}
	return 0, 1
}

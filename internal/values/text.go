// Package values converts text, dates and phone numbers from the forms in users' files to the forms
// that the server accepts. [Text], [Date] and [Phone] each return a [Converter].
//
// A Converter rejects an ambiguous value, and its reason never quotes the value. It is not safe for
// concurrent use.
package values

import "bytes"

// A Converter returns what to store for a value, or the reason why it is bad.
// It does not change value, and may return it.
type Converter func(value []byte) (stored []byte, reason string)

// Text returns the Converter for a text field. It turns tabs into spaces. It turns line breaks into LF
// if lines is set, and otherwise rejects them.
func Text(lines bool) Converter {
	return func(value []byte) ([]byte, string) {
		for _, c := range value {
			if c < ' ' {
				return spaced(value, lines)
			}
		}
		return value, ""
	}
}

func spaced(value []byte, lines bool) ([]byte, string) {
	if !lines && bytes.ContainsAny(value, "\r\n") {
		return nil, `has a line break: the field needs "lines": true in the schema`
	}
	for _, pair := range [][2]string{{"\r\n", "\n"}, {"\r", "\n"}, {"\t", " "}} {
		value = bytes.ReplaceAll(value, []byte(pair[0]), []byte(pair[1]))
	}
	return value, ""
}

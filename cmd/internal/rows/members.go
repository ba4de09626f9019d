package rows

import (
	"bytes"
	"encoding/json/jsontext"
	"iter"
	"strconv"
)

// members yields the names and values of an object, or the positions and elements of an array.
// jsontext must have validated the text. A second decoder for this step would double the time for a row.
func members(text []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) {
		value, rest := cutValue(text[1:])
		for i := int64(0); len(value) > 0; i++ {
			var name []byte
			if text[0] == '[' {
				name = strconv.AppendInt(nil, i, 10)
			} else {
				name = unquote(nil, value)
				value, rest = cutValue(rest)
			}
			if !yield(name, value) {
				return
			}
			value, rest = cutValue(rest)
		}
	}
}

// cutValue returns the next value inside a valid object or array, which is empty at the closing bracket.
func cutValue(text []byte) (value, rest []byte) {
	for isSeparator(text[0]) {
		text = text[1:]
	}
	depth := 0
	for i := 0; ; i++ {
		switch c := text[i]; {
		case depth == 0 && (c == '}' || c == ']' || isSeparator(c)):
			return text[:i], text[i:]
		case c == '{', c == '[':
			depth++
		case c == '}', c == ']':
			depth--
		case c == '"':
			for i++; text[i] != '"'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
		}
	}
}

// isSeparator reports whether c is white space, a comma or a colon.
func isSeparator(c byte) bool { return c <= ' ' || c == ',' || c == ':' }

// unquote returns the text of a JSON string. It appends to buf only if the string has escapes.
func unquote(buf, quoted []byte) []byte {
	if bytes.IndexByte(quoted, '\\') < 0 {
		return quoted[1 : len(quoted)-1]
	}
	text, _ := jsontext.AppendUnquote(buf, quoted)
	return text
}

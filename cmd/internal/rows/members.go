package rows

import (
	"bytes"
	"iter"
	"strconv"

	"github.com/go-json-experiment/json/jsontext"
)

// members yields the names and values of a valid object, or the positions and
// elements of a valid array.
func members(text []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) {
		// From a bytes.Buffer, the decoder returns parts of text, and changes none.
		decoder := jsontext.NewDecoder(bytes.NewBuffer(text), jsontext.AllowDuplicateNames(true))
		_, _ = decoder.ReadToken() // the opening bracket
		for i := int64(0); decoder.PeekKind() != '}' && decoder.PeekKind() != ']'; i++ {
			var name []byte
			if text[0] == '[' {
				name = strconv.AppendInt(nil, i, 10)
			} else if quoted, err := decoder.ReadValue(); err == nil {
				name = unquote(nil, quoted)
			}
			value, err := decoder.ReadValue()
			if err != nil || !yield(name, value) {
				return
			}
		}
	}
}

// unquote returns the text of a JSON string. It appends to buf only if the string has escapes.
func unquote(buf, quoted []byte) []byte {
	if bytes.IndexByte(quoted, '\\') < 0 {
		return quoted[1 : len(quoted)-1]
	}
	text, _ := jsontext.AppendUnquote(buf, quoted)
	return text
}

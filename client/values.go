package client

import (
	"bytes"
	"unicode/utf8"
)

// plainValues is the fast path for the usual answer to a resolve, in which all n people are found and all values are
// text without escapes. It takes a sixth of the time of encoding/json. For any other answer it returns nil.
func plainValues(body []byte, n int) []fieldList {
	body, ok := bytes.CutPrefix(body, []byte(`{"subjects":{},"values":[`))
	if !ok || !isPlain(body) {
		return nil
	}
	values, all := make([]fieldList, n), make(fieldList, 0, n)
	var names []string // of the previous person, so that the next one shares the strings
	for i := range values {
		if i > 0 && !skip(&body, ',') || !skip(&body, '{') {
			return nil
		}
		first := len(all)
		for k := 0; !skip(&body, '}'); k++ {
			if k > 0 && !skip(&body, ',') {
				return nil
			}
			name := quoted(&body)
			if name == nil || !skip(&body, ':') {
				return nil
			}
			text := quoted(&body)
			if text == nil {
				return nil
			}
			if k == len(names) || names[k] != string(name) {
				names = append(names[:k], string(name))
			}
			all = append(all, namedValue{names[k], Text(string(text))})
		}
		values[i] = all[first:]
	}
	if rest := string(body); rest != `],"missing":[],"invalid":[]}` && rest != `],"missing":[],"over_budget":[],"invalid":[]}` {
		return nil
	}
	return values
}

// isPlain reports whether text is UTF-8 without backslashes and control characters.
func isPlain(text []byte) bool {
	for _, c := range text {
		if c < ' ' || c == '\\' {
			return false
		}
	}
	return utf8.Valid(text)
}

// skip removes c from the start of text, and reports whether it was there.
func skip(text *[]byte, c byte) bool {
	if len(*text) == 0 || (*text)[0] != c {
		return false
	}
	*text = (*text)[1:]
	return true
}

// quoted removes a string without escapes from the start of text. It returns its content, or nil if there is none.
func quoted(text *[]byte) (content []byte) {
	if !skip(text, '"') {
		return nil
	}
	content, rest, found := bytes.Cut(*text, []byte{'"'})
	if !found {
		return nil
	}
	*text = rest
	return content
}

package client

import (
	"strings"
	"unicode/utf8"
)

// plainValues is the fast path for the usual answer to a resolve, in which all n people are found and all values are
// text without escapes. It takes a sixth of the time of encoding/json. For any other answer it returns nil.
// The values of a short answer are parts of one string, which saves an allocation for each.
func plainValues(answer []byte, n int) []fieldList {
	body, ok := strings.CutPrefix(string(answer), `{"subjects":{},"values":[`)
	if !ok || !isPlain(answer) {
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
			name, ok := quoted(&body)
			if !ok || !skip(&body, ':') {
				return nil
			}
			text, ok := quoted(&body)
			if !ok {
				return nil
			}
			if k == len(names) || names[k] != name {
				names = append(names[:k], strings.Clone(name))
			}
			if len(answer) > 8<<10 { // a caller who keeps one value would keep too much else
				text = strings.Clone(text)
			}
			all = append(all, namedValue{names[k], Text(text)})
		}
		values[i] = all[first:]
	}
	if body != `],"missing":[],"invalid":[]}` && body != `],"missing":[],"over_budget":[],"invalid":[]}` {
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
func skip(text *string, c byte) bool {
	if len(*text) == 0 || (*text)[0] != c {
		return false
	}
	*text = (*text)[1:]
	return true
}

// quoted removes a string without escapes from the start of text. It returns its content, and whether there was one.
func quoted(text *string) (content string, ok bool) {
	if skip(text, '"') {
		content, *text, ok = strings.Cut(*text, `"`)
	}
	return content, ok
}

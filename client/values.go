package client

import (
	"strings"
	"unicode/utf8"
)

// plainValues is the fast path for the usual answer to a resolve, in which all people are found and all values are
// text without escapes. It takes a sixth of the time of encoding/json. For any other answer it returns false,
// and may have set some of people. The values of a short answer are parts of one string, which saves an allocation for each.
func plainValues(answer []byte, people []fieldList) bool {
	body, ok := strings.CutPrefix(string(answer), `{"subjects":{},"values":[`)
	if !ok || !utf8.Valid(answer) {
		return false
	}
	all := make(fieldList, 0, len(people))
	var names []string // of the previous person, so that the next one shares the strings
	for i := range people {
		if i > 0 && !skip(&body, ',') || !skip(&body, '{') {
			return false
		}
		first := len(all)
		for k := 0; !skip(&body, '}'); k++ {
			if k > 0 && !skip(&body, ',') {
				return false
			}
			if k == len(names) || !skipQuoted(&body, names[k]) {
				name, ok := quoted(&body)
				if !ok {
					return false
				}
				names = append(names[:k], strings.Clone(name))
			}
			if !skip(&body, ':') {
				return false
			}
			text, ok := quoted(&body)
			if !ok {
				return false
			}
			if len(answer) > shortAnswer { // a caller who keeps one value would keep too much else
				text = strings.Clone(text)
			}
			all = append(all, namedValue{names[k], Text(text)})
		}
		people[i] = all[first:]
	}
	return body == `],"missing":[],"invalid":[]}` || body == `],"missing":[],"over_budget":[],"invalid":[]}`
}

// skip removes c from the start of text, and reports whether it was there.
func skip(text *string, c byte) bool {
	if len(*text) == 0 || (*text)[0] != c {
		return false
	}
	*text = (*text)[1:]
	return true
}

// skipQuoted removes content and its quotes from the start of text, and reports whether they were there.
func skipQuoted(text *string, content string) bool {
	rest := *text
	if !skip(&rest, '"') {
		return false
	}
	rest, ok := strings.CutPrefix(rest, content)
	if !ok || !skip(&rest, '"') {
		return false
	}
	*text = rest
	return true
}

// quoted removes a string without escapes and control characters from the start of text. It returns its content, and whether there was one.
func quoted(text *string) (content string, ok bool) {
	if !skip(text, '"') {
		return "", false
	}
	rest := *text
	for i := range len(rest) {
		switch c := rest[i]; {
		case c == '"':
			*text = rest[i+1:]
			return rest[:i], true
		case c < ' ', c == '\\':
			return "", false
		}
	}
	return "", false
}

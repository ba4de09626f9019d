package fold

import (
	"bytes"
	"strings"
	"unicode"
	"unicode/utf8"

	"cloakroom/internal/unicode15"
)

// A joined form is a [Loose] form in which each run of separators is one of these bytes.
const (
	Joint = '-' // a query may match the parts on both sides as one word or as two
	Gap   = ' ' // separates the words of a query, and the fields of a person
)

// Value appends the joined form of a stored value. It has no [Gap].
func Value(dst, text []byte) []byte { return appendJoined(dst, text, Joint) }

// Words appends the joined form of a query. Spaces, commas and the like separate its words.
func Words(dst, text []byte) []byte { return appendJoined(dst, text, Gap) }

func appendJoined(dst, text []byte, gap byte) []byte {
	form := Loose(dst, text)
	end := len(dst)
	for at, size := end, 0; at < len(form); at += size {
		if c := form[at]; ('a' <= c && c <= 'z') || ('0' <= c && c <= '9') {
			form[end], end, size = c, end+1, 1
			continue
		}
		var r rune
		r, size = utf8.DecodeRune(form[at:])
		if !isSeparator(r) {
			end += copy(form[end:], form[at:at+size])
			continue
		}
		if end == len(dst) || form[end-1] != Joint && form[end-1] != Gap {
			form[end], end = Joint, end+1
		}
		if r == ' ' || gap == Gap && strings.ContainsRune(",;/、・·،", r) {
			form[end-1] = gap
		}
	}
	return form[:end]
}

// isSeparator reports whether people may type a character of a loose form or leave it out.
func isSeparator(r rune) bool {
	switch r {
	case ' ', '`', '=', 'ʾ', 'ʿ': // Japanese writes a hyphen as =
		return true
	case '@', '_', '%', '*', '?', '#', '&', '\\':
		return false
	}
	return (r < 0x4E00 || r > 0xD7A3) && unicode.IsPunct(r) && unicode15.Has(r) // the range has the ideographs and Hangul
}

// IsSyllable reports whether r is from a script in which one character can be a name, and words need no spaces, such as Han.
func IsSyllable(r rune) bool {
	return r >= 0x3005 && (0x4E00 <= r && r <= 0x9FFF || 0xAC00 <= r && r <= 0xD7A3 || unicode.In(r, unicode.Hiragana, unicode.Han, unicode.Yi) && unicode15.Has(r))
}

func startsWithSyllable(form []byte) bool {
	r, _ := utf8.DecodeRune(form)
	return IsSyllable(r)
}

// Match reports whether each of the [Words] occurs in text, which is one [Value] or several with a [Gap] after each.
func Match(text, words []byte) bool {
	for len(words) > 0 {
		var word []byte
		if word, words, _ = bytes.Cut(words, []byte{Gap}); !hasWord(text, word) {
			return false
		}
	}
	return true
}

// hasWord reports whether word occurs in text. A match may skip a [Joint] of text only if it begins where a word of text does. So
// "vanderplas" occurs in "van-der-plas", but "anna" does not occur in "jan-nagel".
func hasWord(text, word []byte) bool {
	word, anchored := bytes.CutPrefix(word, []byte{Joint})
	if len(word) == 0 {
		return true
	}
	for at := 0; ; at++ {
		next := bytes.IndexByte(text[at:], word[0])
		if next < 0 {
			return false
		}
		at += next
		begins := at == 0 || text[at-1] == Joint || text[at-1] == Gap
		if (begins || !anchored) && startsWith(text[at:], word, begins, text) {
			return true
		}
	}
}

// startsWith reports whether text, which is a suffix of fields, begins with word. At a joint or a syllable of
// word, the match may continue once at the start of another field.
func startsWith(text, word []byte, overJoints bool, fields []byte) bool {
	at := 0
	for i, c := range word {
		if c == Joint {
			continue
		}
		for ; at < len(text) && text[at] != c; at++ {
			if text[at] != Joint && text[at] != Gap {
				return false
			}
			divides := word[i-1] == Joint || startsWithSyllable(word[i:])
			if text[at] == Gap {
				return divides && startsAnother(fields, len(fields)-len(text)+at, word[i:])
			} else if !divides && !overJoints {
				return false
			}
		}
		if at == len(text) {
			return false
		}
		at++
	}
	return true
}

// startsAnother reports whether word begins one of the fields, except the field that ends at the offset gap.
func startsAnother(fields []byte, gap int, word []byte) bool {
	for field := range bytes.SplitSeq(fields, []byte{Gap}) {
		if len(field) != gap && startsWith(bytes.TrimPrefix(field, []byte{Joint}), word, true, nil) {
			return true
		}
		gap -= len(field) + 1
	}
	return false
}

// Term cuts [Words] before the next [Gap], [Joint] or syllable. [Match] never splits the resulting term across two fields.
func Term(words []byte) (term, rest []byte) {
	for at, size := 0, 0; at < len(words); at += size {
		_, size = utf8.DecodeRune(words[at:])
		if at > 0 && (words[at] == Gap || words[at] == Joint || startsWithSyllable(words[at:])) {
			return words[:at], words[at:]
		}
	}
	return words, nil
}

// Measure describes a [Loose] form. It reports whether the form has more than spaces and punctuation, and whether it is
// long enough for a search: two characters, or one that can be a name.
func Measure(form []byte) (meaningful, long bool) {
	meaningful = bytes.ContainsFunc(form, func(r rune) bool {
		return !unicode15.Has(r) || !isSeparator(r) && !unicode.IsPunct(r) && (r >= utf8.RuneSelf || !unicode.IsSymbol(r))
	})
	return meaningful, utf8.RuneCount(form)-bytes.Count(form, []byte(" ")) >= 2 || bytes.ContainsFunc(form, IsSyllable)
}

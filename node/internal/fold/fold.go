// Package fold normalizes text into the forms in which search and unique fields compare it.
//
// The functions with a parameter dst append a form to it. It must have spare capacity for [Growth] times the length
// of the text. They do not allocate, so text in guarded memory stays there. All functions are safe for
// concurrent use. They follow Unicode 15.0, whichever Go compiles them.
package fold

import (
	"bytes"
	"sync"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"cloakroom/internal/unicode15"
)

// Growth is the largest factor by which a form can be longer than its text.
const Growth = 4

// ASCII folds the case of ASCII letters and changes nothing else. It is the form for e-mail addresses, because a
// mail server may deliver addresses that differ in any other way to different people.
func ASCII(dst, text []byte) []byte {
	for _, c := range text {
		dst = append(dst, lowerASCII(c))
	}
	return dst
}

// Exact ignores case and keeps accents, however they are composed. Unique fields depend on
// it, so it never changes.
func Exact(dst, text []byte) []byte { return appendForm(dst, text, false) }

// Loose ignores case, accents, widths and the kinds of spaces, quotes and dashes.
func Loose(dst, text []byte) []byte { return appendForm(dst, text, true) }

// HasWords reports whether each of the words occurs in text. Both are [Loose] forms. It is the rule for
// a query that has only punctuation, which [Match] would ignore.
func HasWords(text, words []byte) bool {
	for len(words) > 0 {
		var word []byte
		if word, words, _ = bytes.Cut(words, []byte(" ")); !bytes.Contains(text, word) {
			return false
		}
	}
	return true
}

func appendForm(dst, text []byte, loose bool) []byte {
	form, common := dst[len(dst):], commonLooseForms()
	for len(text) > 0 {
		if text[0] < utf8.RuneSelf {
			n := foldASCIIPrefix(form[len(form):][:len(text)], text, loose)
			form = form[:len(form)+n]
			text = text[n:]
			continue
		}
		r, size := utf8.DecodeRune(text)
		switch {
		case 0x4E00 <= r && r <= 0x9FFF, 0xAC00 <= r && r <= 0xD7A3: // ideographs and Hangul syllables stay
			form = append(form, text[:size]...)
		case loose && int(r) < len(common):
			form = append(form, common[r]...)
		default:
			form = appendCharacter(form, text[:size], loose)
		}
		text = text[size:]
	}
	return dst[:len(dst)+len(form)]
}

// foldASCIIPrefix writes the form of the ASCII characters at the start of text to dst, and returns their number. Most
// values have no others, and this loop keeps its state in registers.
func foldASCIIPrefix(dst, text []byte, loose bool) int {
	lowest := byte(0)
	if loose {
		lowest = ' ' // control characters count as spaces
	}
	for i, c := range text {
		if c >= utf8.RuneSelf {
			return i
		}
		dst[i] = lowerASCII(max(c, lowest))
	}
	return len(text)
}

// commonLooseForms has the loose forms of Latin, Greek, Cyrillic, Hebrew and Arabic characters. These forms have no combining
// marks, so they do not depend on the adjacent characters and can be precomputed.
var commonLooseForms = sync.OnceValue(func() *[0x700]string {
	var forms [0x700]string
	for r := range rune(len(forms)) {
		forms[r] = string(appendCharacter(nil, []byte(string(r)), true))
	}
	return &forms
})

// appendCharacter appends the form of one encoded character.
func appendCharacter(form, character []byte, loose bool) []byte {
	if !loose {
		return appendParts(form, character, norm.NFD, appendExact)
	}
	if string(character) == "´" {
		return append(form, '\'')
	}
	return appendParts(form, character, norm.NFKD, appendLoose)
}

// appendParts decomposes one encoded character, and calls appendPart for each part.
func appendParts(form, character []byte, decomposition norm.Form, appendPart func([]byte, rune) []byte) []byte {
	// Properties returns a piece of a static table, where Form.Append would allocate.
	parts := decomposition.Properties(character).Decomposition()
	if len(parts) == 0 || len(parts) > Growth*len(character) || !isAssigned(character) {
		parts = character
	}
	for len(parts) > 0 {
		r, size := utf8.DecodeRune(parts)
		form, parts = appendPart(form, r), parts[size:]
	}
	return form
}

func lowerASCII(c byte) byte {
	if 'A' <= c && c <= 'Z' {
		return c + 'a' - 'A'
	}
	return c
}

// appendExact appends one decomposed character with its case folded.
func appendExact(form []byte, r rune) []byte {
	switch r {
	case 'ß', 'ẞ':
		return append(form, "ss"...)
	case 'ı', '\u0345': // not folded: via their capitals they would turn into other letters, i and ι
		return appendComposed(form, r)
	}
	return appendComposed(form, foldCase(r))
}

func foldCase(r rune) rune {
	if folded := unicode.ToLower(unicode.ToUpper(r)); folded != r && unicode15.Has(r) {
		return folded
	}
	return r
}

func isAssigned(character []byte) bool {
	r, _ := utf8.DecodeRune(character)
	return unicode15.Has(r)
}

// appendComposed appends a character so that equivalent spellings get the same bytes: it joins
// the letters of a Hangul syllable, and keeps combining marks in canonical order.
func appendComposed(form []byte, r rune) []byte {
	last, size := utf8.DecodeLastRune(form)
	if syllable := joinHangul(last, r); syllable != 0 {
		return utf8.AppendRune(form[:len(form)-size], syllable)
	}
	at := len(form)
	form = utf8.AppendRune(form, r)
	class, width := norm.NFD.Properties(form[at:]).CCC(), len(form)-at
	const maxMarks = 30 // as in UAX #15, so that a run of marks costs linear time
	for moves := 0; class != 0 && at > 0 && moves < maxMarks; moves++ {
		before, size := utf8.DecodeLastRune(form[:at])
		if norm.NFD.Properties(form[at-size:at]).CCC() <= class || !unicode15.Has(before) || !unicode15.Has(r) {
			break
		}
		copy(form[at-size+width:], form[at-size:at])
		at -= size
		utf8.EncodeRune(form[at:], r)
	}
	return form
}

// joinHangul returns the syllable that two characters make, or 0 (Unicode 15, section 3.12).
func joinHangul(a, b rune) rune {
	const (
		syllables, leads, vowels, tails  = 0xAC00, 0x1100, 0x1161, 0x11A7
		leadCount, vowelCount, tailCount = 19, 21, 28
	)
	switch {
	case leads <= a && a < leads+leadCount && vowels <= b && b < vowels+vowelCount:
		return syllables + ((a-leads)*vowelCount+b-vowels)*tailCount
	case syllables <= a && a < syllables+leadCount*vowelCount*tailCount && (a-syllables)%tailCount == 0 && tails < b && b < tails+tailCount:
		return a + b - tails
	}
	return 0
}

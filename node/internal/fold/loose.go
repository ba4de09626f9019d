package fold

import "unicode"

// appendLoose appends the [Loose] form of one decomposed character.
func appendLoose(form []byte, r rune) []byte {
	switch {
	case unicode.IsSpace(r):
		return append(form, ' ')
	case isAccent(r), unicode.In(r, unicode.Cf, unicode.Variation_Selector):
		return form
	case 'ァ' <= r && r <= 'ヶ': // katakana counts as hiragana
		r += 'ぁ' - 'ァ'
	}
	r = foldCase(r)
	if plain := spelledPlainly(r); plain != "" {
		return append(form, plain...)
	}
	return appendComposed(form, r)
}

// isAccent reports whether r is a mark that people leave out when they type. The vowel signs of Indic scripts and
// of Thai are marks too, but their readers regard them as letters.
func isAccent(r rune) bool {
	switch {
	case 0x0300 <= r && r <= 0x036F, 0x1AB0 <= r && r <= 0x1AFF, 0x1DC0 <= r && r <= 0x1DFF,
		0x20D0 <= r && r <= 0x20FF, 0xFE20 <= r && r <= 0xFE2F: // the blocks of combining diacritical marks
		return true
	case 0x0483 <= r && r <= 0x06FF: // Cyrillic marks, and the vowel points of Hebrew and Arabic
		return r == 0x0640 || unicode.Is(unicode.Mn, r) // U+0640 only stretches a word
	}
	return r == 0x3099 || r == 0x309A // the voicing marks of kana
}

// spelledPlainly returns how people type a lower-case letter or a sign that does not
// decompose, or "".
func spelledPlainly(r rune) string {
	switch r {
	case 'ß':
		return "ss"
	case 'æ':
		return "ae"
	case 'œ':
		return "oe"
	case 'þ':
		return "th"
	case 'ƀ', 'ɓ':
		return "b"
	case 'đ', 'ð', 'ɖ', 'ɗ':
		return "d"
	case 'ɛ', 'ə':
		return "e"
	case 'ƒ':
		return "f"
	case 'ǥ', 'ɠ':
		return "g"
	case 'ħ':
		return "h"
	case 'ɨ':
		return "i"
	case 'ƙ':
		return "k"
	case 'ł', 'ƚ':
		return "l"
	case 'ŋ', 'ɲ':
		return "n"
	case 'ø', 'ɔ':
		return "o"
	case 'ŧ':
		return "t"
	case 'ʉ':
		return "u"
	case 'ƴ':
		return "y"
	case 'ƶ':
		return "z"
	case 'ی', 'ى':
		return "ي"
	case 'ک':
		return "ك"
	case '‘', '’', '‚', '‛', '‹', '›', 'ʹ', 'ʻ', 'ʼ', '′', '´':
		return "'"
	case '“', '”', '„', '‟', '«', '»':
		return `"`
	case '‐', '‒', '–', '—', '―', '−':
		return "-"
	}
	return ""
}

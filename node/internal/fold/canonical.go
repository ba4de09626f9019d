package fold

import (
	"bytes"
	"slices"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// Canonical is [Exact], and also ignores invisible characters, widths and other compatibility forms, and surrounding
// or repeated spaces. It follows Unicode's NFKC_Casefold. Unique fields depend on it, as on Exact.
func Canonical(dst, text []byte) []byte {
	form := dst[len(dst):]
	for len(text) > 0 {
		if c := text[0]; ' ' < c && c < utf8.RuneSelf {
			form, text = append(form, lowerASCII(c)), text[1:]
			continue
		}
		_, size := utf8.DecodeRune(text)
		form, text = appendParts(form, text[:size], norm.NFKD, appendCanonical), text[size:]
	}
	return dst[:len(dst)+len(bytes.TrimSuffix(form, []byte(" ")))]
}

func appendCanonical(form []byte, r rune) []byte {
	switch space := unicode.IsSpace(r) || r == '\u2800'; { // U+2800 is the blank Braille pattern
	case isInvisible(r), space && (len(form) == 0 || form[len(form)-1] == ' '):
		return form
	case space:
		return append(form, ' ')
	}
	return appendExact(form, r)
}

// isInvisible reports whether r is a default ignorable code point, or another format character without a glyph.
func isInvisible(r rune) bool {
	return r >= 0xAD && !unicode.Is(unicode.Prepended_Concatenation_Mark, r) &&
		unicode.In(r, unicode.Cf, unicode.Variation_Selector, unicode.Other_Default_Ignorable_Code_Point)
}

// Mailbox appends the canonical form of an e-mail address. The domain is compared as in UTS #46, in Punycode or not.
// The local part ignores case, composition and invisible characters. No other character in it equals an ASCII
// one, because a mail server may deliver straße@ and strasse@ to different people.
func Mailbox(dst, text []byte) []byte {
	if isASCII(text) && !bytes.Contains(text, []byte("--")) { // most addresses; Punycode begins with xn--
		return ASCII(dst, text)
	}
	form, at := dst[len(dst):], bytes.IndexByte(text, '@')+1
	for local, size := text[:at], 0; len(local) > 0; local = local[size:] {
		var r rune
		switch r, size = utf8.DecodeRune(local); {
		case r < utf8.RuneSelf:
			form = append(form, lowerASCII(local[0]))
		case !isInvisible(r):
			from := len(form)
			if form = appendParts(form, local[:size], norm.NFD, appendExact); len(form) > from && isASCII(form[from:]) {
				form = append(form[:from], local[:size]...)
			}
		}
	}
	for label := range bytes.SplitAfterSeq(text[at:], []byte(".")) {
		label, dot := bytes.CutSuffix(label, []byte("."))
		if form = appendLabel(form, label); dot {
			form = append(form, '.')
		}
	}
	return dst[:len(dst)+len(form)]
}

func isASCII(text []byte) bool {
	return !slices.ContainsFunc(text, func(c byte) bool { return c >= utf8.RuneSelf })
}

// appendLabel appends the form of one label of a domain. Invalid Punycode stays as it is.
func appendLabel(form, label []byte) []byte {
	if len(label) > 4 && len(label) <= maxLabel && bytes.EqualFold(label[:4], []byte("xn--")) {
		var runes [maxLabel]rune
		from, decoded := len(form), decodePunycode(runes[:0], label[4:])
		// Each character is first encoded at the end of the label's space, so form must not grow into that part.
		const longest = Growth * utf8.UTFMax
		space := form[from : from+Growth*len(label)]
		for ; len(decoded) > 0 && len(form)-from+longest+utf8.UTFMax <= len(space); decoded = decoded[1:] {
			form = appendUnicodeLabel(form, utf8.AppendRune(space[len(space)-utf8.UTFMax:][:0], decoded[0]))
		}
		if len(decoded) == 0 && !isASCII(form[from:]) {
			return form
		}
		form = form[:from]
	}
	return appendUnicodeLabel(form, label)
}

func appendUnicodeLabel(form, label []byte) []byte {
	for size := 0; len(label) > 0; label = label[size:] {
		var r rune
		switch r, size = utf8.DecodeRune(label); {
		case r < utf8.RuneSelf:
			form = append(form, lowerASCII(label[0]))
		case r == 'ß', r == 'ẞ': // faß.example and fass.example can have different owners
			form = append(form, "ß"...)
		case r == 'ς', r == '\u200c', r == '\u200d':
			form = append(form, label[:size]...)
		default:
			form = appendParts(form, label[:size], norm.NFKD, appendCanonical)
		}
	}
	return form
}

const maxLabel = 63

// decodePunycode appends the characters of code, or returns nil (RFC 3492, section 6.2). x/net/idna would copy
// them to the heap.
func decodePunycode(runes []rune, code []byte) []rune {
	const base, tmin, tmax, skew, damp = 36, 1, 26, 38, 700
	if end := bytes.LastIndexByte(code, '-'); end > 0 {
		for _, c := range code[:end] {
			runes = append(runes, rune(c))
		}
		if !isASCII(code[:end]) {
			return nil
		}
		code = code[end+1:]
	}
	for r, at, bias, divisor := 128, 0, 72, damp; len(code) > 0; at, divisor = at+1, 2 {
		delta := 0
		for k, weight, more := base, 1, true; more; k += base {
			if len(code) == 0 {
				return nil
			}
			digit := bytes.IndexByte([]byte("abcdefghijklmnopqrstuvwxyz0123456789"), lowerASCII(code[0]))
			if delta += digit * weight; digit < 0 || delta > maxLabel*unicode.MaxRune {
				return nil
			}
			threshold := min(max(k-bias, tmin), tmax)
			code, more, weight = code[1:], digit >= threshold, weight*(base-threshold)
		}
		count := len(runes) + 1
		if r, at = r+(at+delta)/count, (at+delta)%count; !utf8.ValidRune(rune(r)) {
			return nil
		}
		runes = append(runes, 0)
		copy(runes[at+1:], runes[at:])
		runes[at] = rune(r)
		delta, bias = delta/divisor+delta/divisor/count, 0
		for ; delta > (base-tmin)*tmax/2; bias += base {
			delta /= base - tmin
		}
		bias += (base - tmin + 1) * delta / (delta + skew)
	}
	return runes
}

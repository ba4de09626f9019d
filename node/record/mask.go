package record

import (
	"bytes"
	"unicode"
	"unicode/utf8"

	"cloakroom"
	"cloakroom/internal/fieldtype"
	"cloakroom/internal/unicode15"
)

// A mask shows enough to recognise a known value and too little to learn an unknown one. It has
// a fixed length, which hides the length of the value, and it keeps the value's JSON type.
//
//	text     Ada Lovelace          A***
//	email    ada.l@example.org     a***@***.org
//	phone    +14155550123          +***23
//	date     1815-12-10            1815-**-**
//	json     {"zip":"12345","n":7} {"zip":"***","n":0}
//	sealed   (opaque)              ***
//
// A text, or the local part of an address, is masked fully if it has fewer than four characters.
const fullMask = "***"

// minShown is how many characters a text must have for its mask to show the first one.
const minShown = 4

// MaskBound returns the spare capacity that [Mask] needs in dst for a value of n
// bytes. A JSON value must have passed [Check], as every stored one has.
func MaskBound(t fieldtype.Type, n int) int {
	if t == fieldtype.JSON {
		return 2*n + 8 // at worst, the three bytes "", grow to the six bytes "***",
	}
	return n + 16
}

// Mask appends the masked form of value to dst and returns the appended part.
// The masked form is still personal data, so dst must be guarded memory. Mask never
// reallocates dst; it returns [cloakroom.ErrTooLarge] if dst has too little capacity.
func Mask(dst []byte, t fieldtype.Type, value []byte) ([]byte, error) {
	if cap(dst)-len(dst) < MaskBound(t, len(value)) {
		return nil, cloakroom.ErrTooLarge
	}
	from := len(dst)
	switch t {
	case fieldtype.Text, Lines:
		dst = maskText(dst, value)
	case fieldtype.Email:
		dst = maskEmail(dst, value)
	case fieldtype.Phone:
		dst = maskPhone(dst, value)
	case fieldtype.Date:
		dst = maskDate(dst, value)
	case fieldtype.JSON:
		dst = maskJSON(dst, value)
	default:
		dst = append(dst, fullMask...)
	}
	return dst[from:], nil
}

// HasMask reports whether value has asterisks where [Mask] puts them. It cannot tell the masks of JSON numbers and
// booleans from true values.
func HasMask(t fieldtype.Type, value []byte) bool {
	switch t {
	case fieldtype.Email:
		return bytes.Contains(value, []byte(fullMask+"@"+fullMask))
	case fieldtype.Phone:
		return bytes.HasPrefix(value, []byte("+"+fullMask))
	case fieldtype.Date:
		return bytes.HasSuffix(value, []byte("-**-**"))
	case fieldtype.JSON:
		return bytes.Contains(value, []byte(`"`+fullMask+`"`))
	}
	shown, found := bytes.CutSuffix(value, []byte(fullMask))
	return found && (len(shown) == 0 || firstShown(value) == len(shown))
}

// maskText shows the first character if the value has at least four.
func maskText(dst, value []byte) []byte {
	if first := firstShown(value); first > 0 {
		dst = append(dst, value[:first]...)
	}
	return append(dst, fullMask...)
}

// firstShown returns the length in bytes of the first character, its combining
// marks included, when value has at least four characters, else 0.
func firstShown(value []byte) int {
	count, first := 0, 0
	for i := 0; i < len(value); {
		r, n := utf8.DecodeRune(value[i:])
		if !unicode.In(r, unicode.M, unicode.Cf) || !unicode15.Has(r) {
			count++
			if count == 2 {
				first = i
			}
			if count == minShown {
				return first
			}
		}
		i += n
	}
	return 0
}

// maskEmail keeps the shape of an address and its top-level domain; the rest
// of the domain is often a family's or a firm's name.
func maskEmail(dst, value []byte) []byte {
	at := bytes.LastIndexByte(value, '@')
	top := bytes.LastIndexByte(value, '.')
	if at < 0 || top < at {
		return append(dst, fullMask...)
	}
	dst = maskText(dst, value[:at])
	dst = append(append(dst, '@'), fullMask...)
	return append(dst, value[top:]...)
}

// maskPhone shows the last two digits if the number has at least seven.
func maskPhone(dst, value []byte) []byte {
	dst = append(append(dst, '+'), fullMask...)
	if len(value) >= len("+1234567") {
		dst = append(dst, value[len(value)-2:]...)
	}
	return dst
}

// maskDate shows the year.
func maskDate(dst, value []byte) []byte {
	if checkDate(value) != "" {
		return append(dst, fullMask...)
	}
	return append(append(dst, value[:4]...), "-**-**"...)
}

// maskJSON masks a value that [Check] has accepted. It replaces strings with "***", numbers with 0
// and booleans with false. It keeps the structure and the member names, which count as schema.
func maskJSON(dst, value []byte) []byte {
	for i := 0; i < len(value); {
		switch c := value[i]; {
		case c == '"':
			end := stringEnd(value, i)
			if isName(value[end:]) {
				dst = append(dst, value[i:end]...)
			} else {
				dst = append(append(append(dst, '"'), fullMask...), '"')
			}
			i = end
		case c == '-' || isDigit(c):
			dst = append(dst, '0')
			for i < len(value) && isNumberByte(value[i]) {
				i++
			}
		case c == 't' || c == 'f':
			dst = append(dst, "false"...)
			i = wordEnd(value, i)
		case c == 'n':
			dst = append(dst, "null"...)
			i = wordEnd(value, i)
		default:
			dst = append(dst, c)
			i++
		}
	}
	return dst
}

// stringEnd returns the offset after the closing quote of the string that starts at i.
func stringEnd(value []byte, i int) int {
	for i++; i < len(value); i++ {
		switch value[i] {
		case '\\':
			i++
		case '"':
			return i + 1
		}
	}
	return len(value)
}

// isName reports whether the string before rest is a member's name.
func isName(rest []byte) bool {
	rest = bytes.TrimLeft(rest, " \t\r\n")
	return len(rest) > 0 && rest[0] == ':'
}

func isNumberByte(c byte) bool {
	return isDigit(c) || c == '-' || c == '+' || c == '.' || c|0x20 == 'e'
}

func wordEnd(value []byte, i int) int {
	for i < len(value) && 'a' <= value[i] && value[i] <= 'z' {
		i++
	}
	return i
}

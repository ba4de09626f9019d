package api

import (
	"encoding/binary"
	"math/bits"
)

// maxEscape is how many bytes one byte of a value can become: \u00XX.
const maxEscape = 6

// appendQuoted appends value, which is valid UTF-8, as a JSON string. Only
// what RFC 8259 says must be escaped is escaped.
func appendQuoted(dst, value []byte) []byte {
	from, n := len(dst), len(value)
	if n >= 8 && n <= 8*nameWords && cap(dst)-from >= n+2 {
		if out := dst[from : from+n+2]; copyPlain(out[1:], value) {
			out[0], out[n+1] = '"', '"'
			return dst[:from+n+2]
		}
	}
	return appendEscaping(dst, value)
}

// nameWords is how many 8-byte words hold nearly every personal name.
const nameWords = 5

// copyPlain copies 8 to 8*nameWords bytes and reports whether none needs an escape. It takes the same
// steps for every length, with words that overlap, because the processor cannot predict the length
// of a name. That saves 1 µs of 7.7 in BenchmarkTextOfAPage.
func copyPlain(dst, value []byte) bool {
	var found uint64
	last := len(value) - 8
	for word := range nameWords {
		short := 8*word - last
		at := last + short&(short>>(bits.UintSize-1)) // min(8*word, last), which the compiler would turn into a branch
		w := binary.LittleEndian.Uint64(value[at : at+8])
		binary.LittleEndian.PutUint64(dst[at:at+8], w)
		found |= specials(w)
	}
	return found == 0
}

// appendEscaping is appendQuoted for any value.
func appendEscaping(dst, value []byte) []byte {
	dst = append(dst, '"')
	for {
		n := plainPrefix(value)
		dst = append(dst, value[:n]...)
		if n == len(value) {
			return append(dst, '"')
		}
		dst = appendEscaped(dst, value[n])
		value = value[n+1:]
	}
}

// quotedLen is how many bytes appendQuoted appends, less the quotes.
func quotedLen(value []byte) int {
	n := len(value)
	for {
		plain := plainPrefix(value)
		if plain == len(value) {
			return n
		}
		var buf [maxEscape]byte
		n += len(appendEscaped(buf[:0], value[plain])) - 1
		value = value[plain+1:]
	}
}

func appendEscaped(dst []byte, c byte) []byte {
	const digits = "0123456789abcdef"
	switch c {
	case '"', '\\':
		return append(dst, '\\', c)
	case '\n':
		return append(dst, '\\', 'n')
	case '\r':
		return append(dst, '\\', 'r')
	case '\t':
		return append(dst, '\\', 't')
	}
	return append(dst, '\\', 'u', '0', '0', digits[c>>4], digits[c&0xf])
}

// specials is 0 unless one of eight bytes is a quote, a backslash or a control character. Its lowest
// bit then lies in the first such byte, found by the borrow of a subtraction (Hacker's Delight, 6-1).
func specials(w uint64) uint64 {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	return ((w - ones*0x20) | ((w ^ ones*'"') - ones) | ((w ^ ones*'\\') - ones)) &^ w & highs
}

// plainPrefix returns how many leading bytes of s need no escape in a JSON string.
func plainPrefix(s []byte) int {
	n := 0
	for ; len(s)-n >= 8; n += 8 {
		if special := specials(binary.LittleEndian.Uint64(s[n:])); special != 0 {
			return n + bits.TrailingZeros64(special)/8
		}
	}
	for ; n < len(s); n++ {
		if c := s[n]; c < 0x20 || c == '"' || c == '\\' {
			return n
		}
	}
	return n
}

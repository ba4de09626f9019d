package jsonscan

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"unicode/utf8"
)

// same reports whether two names are equal after unescaping.
func (s *Scanner) same(a, b span) bool {
	x, y := s.b[a.from:a.to], s.b[b.from:b.to]
	if !a.escaped && !b.escaped {
		return bytes.Equal(x, y)
	}
	for len(x) > 0 && len(y) > 0 {
		r, n := character(x)
		q, m := character(y)
		if r != q {
			return false
		}
		x, y = x[n:], y[m:]
	}
	return len(x) == len(y)
}

// Text reads a string and returns its unescaped bytes.
func (s *Scanner) Text(what string) ([]byte, error) {
	if s.Next() != '"' {
		return nil, s.Fail("want " + what)
	}
	quoted, err := s.quoted()
	if err != nil {
		return nil, err
	}
	return s.unescaped(quoted)
}

// unescaped returns the unescaped bytes of a string. A string without escapes is returned in
// place. Any other is decoded into the spare memory, because the body must not change.
func (s *Scanner) unescaped(quoted span) ([]byte, error) {
	raw := s.b[quoted.from:quoted.to]
	if !quoted.escaped {
		return raw, nil
	}
	if cap(s.plain) < len(raw) {
		spare, err := s.Spare(len(s.b))
		if err != nil {
			return nil, err
		}
		s.plain = spare[:0]
	}
	out := s.plain[:0:len(raw)]
	for len(raw) > 0 {
		n := bytes.IndexByte(raw, '\\')
		if n < 0 {
			n = len(raw)
		}
		out = append(out, raw[:n]...)
		if raw = raw[n:]; len(raw) == 0 {
			break
		}
		r, n := character(raw)
		out = utf8.AppendRune(out, r)
		raw = raw[n:]
	}
	s.plain = s.plain[len(out):cap(s.plain)][:0]
	return out, nil
}

// quoted reads a string, checks its escapes and its UTF-8, and returns its position.
func (s *Scanner) quoted() (span, error) {
	s.i++
	str := span{from: uint32(s.i)}
	for {
		s.i += asciiPrefix(s.b[s.i:])
		if s.i >= len(s.b) {
			return str, s.Fail("unended string")
		}
		switch c := s.b[s.i]; {
		case c == '"':
			str.to = uint32(s.i)
			s.i++
			return str, nil
		case c == '\\':
			str.escaped = true
			r, n := character(s.b[s.i:])
			if r < 0 {
				return str, s.Fail("invalid escape")
			}
			s.i += n
		case c < 0x20:
			return str, s.Fail("control character in a string")
		default:
			r, n := utf8.DecodeRune(s.b[s.i:])
			if r == utf8.RuneError && n == 1 {
				return str, s.Fail("invalid UTF-8")
			}
			s.i += n
		}
	}
}

// character decodes the first character of the inside of a string: plain
// UTF-8, an escape, or an escaped surrogate pair. r is -1 for an invalid
// escape, a lone surrogate included.
func character(s []byte) (r rune, n int) {
	if s[0] != '\\' {
		return utf8.DecodeRune(s)
	}
	if len(s) < 2 {
		return -1, 0
	}
	switch s[1] {
	case '"', '\\', '/':
		return rune(s[1]), 2
	case 'b':
		return '\b', 2
	case 'f':
		return '\f', 2
	case 'n':
		return '\n', 2
	case 'r':
		return '\r', 2
	case 't':
		return '\t', 2
	case 'u':
		return codeUnits(s)
	}
	return -1, 0
}

// codeUnits decodes \u and four hex digits, or a pair of them for a surrogate pair.
func codeUnits(s []byte) (rune, int) {
	high := codeUnit(s)
	if high < 0xd800 || high > 0xdfff {
		return high, 6
	}
	if high > 0xdbff {
		return -1, 0
	}
	low := codeUnit(s[6:])
	if low < 0xdc00 || low > 0xdfff {
		return -1, 0
	}
	return (high-0xd800)<<10 | (low - 0xdc00) + 0x10000, 12
}

// codeUnit decodes \u and four hex digits, or returns -1.
func codeUnit(s []byte) rune {
	if len(s) < 6 || s[0] != '\\' || s[1] != 'u' {
		return -1
	}
	var r rune
	for _, c := range s[2:6] {
		switch {
		case c >= '0' && c <= '9':
			c -= '0'
		case c >= 'a' && c <= 'f':
			c -= 'a' - 10
		case c >= 'A' && c <= 'F':
			c -= 'A' - 10
		default:
			return -1
		}
		r = r<<4 | rune(c)
	}
	return r
}

// asciiPrefix counts the leading bytes of s that are ASCII and need no escape. It
// tests eight at a time, by the borrow of a subtraction (Hacker's Delight, 6-1).
func asciiPrefix(s []byte) int {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	n := 0
	for ; len(s)-n >= 8; n += 8 {
		w := binary.LittleEndian.Uint64(s[n:])
		quote := w ^ ones*'"'
		slash := w ^ ones*'\\'
		special := (w - ones*0x20) | (quote - ones) | (slash - ones) | w
		if special &= highs; special != 0 {
			return n + bits.TrailingZeros64(special)/8
		}
	}
	for ; n < len(s); n++ {
		if c := s[n]; c < 0x20 || c >= 0x80 || c == '"' || c == '\\' {
			return n
		}
	}
	return n
}

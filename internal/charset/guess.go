package charset

import (
	"bytes"
	"encoding/binary"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

// Guess detects whether a file is Windows-1252, which Excel writes in Western Europe and the Americas.
// Any bytes are valid in that encoding, so Guess accepts only text that looks like the languages of
// those regions. The zero value is ready to use.
type Guess struct{ invalid, unlikely bool }

// Add examines the next lines of the file.
func (g *Guess) Add(lines []byte) {
	if g.unlikely {
		return
	}
	if utf8.Valid(lines) {
		g.unlikely = !ascii(lines)
		return
	}
	g.invalid = true
	for i, c := range lines {
		if c >= utf8.RuneSelf && !likelyWestern(lines, i) {
			g.unlikely = true
			return
		}
	}
}

func ascii(text []byte) bool {
	var bits uint64
	for ; len(text) >= 8; text = text[8:] {
		bits |= binary.LittleEndian.Uint64(text)
	}
	for _, c := range text {
		bits |= uint64(c)
	}
	return bits&0x8080808080808080 == 0
}

// Encoding returns Windows-1252 if the lines so far look like it, and otherwise nil.
func (g *Guess) Encoding() Encoding {
	if g.invalid && !g.unlikely {
		return charmap.Windows1252
	}
	return nil
}

// likelyWestern reports whether the byte at i is plausible in Windows-1252 text.
func likelyWestern(text []byte, i int) bool {
	at := func(offset int) byte {
		if i+offset < 0 || i+offset >= len(text) {
			return ' '
		}
		return text[i+offset]
	}
	c, before, after := at(0), at(-1), at(1)
	among := func(set string) bool { return strings.IndexByte(set, c) >= 0 }
	_, size := utf8.DecodeRune(text[i:])
	switch {
	case size > 1: // valid UTF-8, so probably not Windows-1252
		return false
	case before >= utf8.RuneSelf && after >= utf8.RuneSelf: // three non-ASCII bytes in a row suggest a non-Latin script
		return false
	case among("\x81\x8d\x8f\x90\x9d\xff"): // not assigned, or very rare
		return false
	case among("\xd0\xdd\xde\xf0\xfd\xfe"): // Icelandic letters in Windows-1252, but more often Turkish or Czech text
		return false
	case c == 0xf8: // ø, but near á or í it is probably the Czech ř of Windows-1250
		near := text[max(i-3, 0):min(i+4, len(text))]
		return bytes.IndexByte(near, 0xe1) < 0 && bytes.IndexByte(near, 0xed) < 0
	case c >= 0xdf: // small letters
		return true
	case c >= 0xc0: // capitals, which are unlikely after a small letter
		return before < 'a' || before > 'z'
	case among("\x92\x96\xa0\xaa\xb0\xb4\xb5\xba"): // ’ – no-break space ª ° ´ µ º
		return true
	case among("\x84\x91\xab"): // opening quotes
		return !letter(before)
	case among("\x93\x94\xae\xb2\xbb"): // other quotes, ® and ²
		return !letter(before) || !letter(after)
	}
	return !letter(before) && !letter(after) // other code pages have letters here
}

func letter(c byte) bool { return c >= 0xc0 || 'a' <= c|0x20 && c|0x20 <= 'z' }

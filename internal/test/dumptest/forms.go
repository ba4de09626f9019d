package dumptest

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"strings"
)

// AddForms adds other encodings of an ASCII marker to p, each as a class of its own: UTF-16,
// JSON \u escapes, hex and base64. The marker needs at least 8 bytes, so that a match of its
// base64 form is no accident.
func AddForms(p *Patterns, what string, marker []byte) {
	var le, be, lower, upper []byte
	for _, b := range marker {
		le = append(le, b, 0)
		be = append(be, 0, b)
		lower = fmt.Appendf(lower, `\u%04x`, b)
		upper = fmt.Appendf(upper, `\u%04X`, b)
	}
	wide := p.Class(what+", UTF-16", 12) // one class for both byte orders, because their 8-byte windows are the same
	p.Add(wide, le)
	p.Add(wide, be)
	escaped := p.Class(what+", JSON escapes", 24)
	p.Add(escaped, lower)
	p.Add(escaped, upper)
	addHex(p, what, marker)
	in64 := p.Class(what+", base64", 8)
	for phase := range 3 {
		p.Add(in64, base64Core(marker, phase))
	}
}

func addHex(p *Patterns, what string, b []byte) {
	text := hex.EncodeToString(b)
	inHex := p.Class(what+", hex", 16)
	p.Add(inHex, []byte(text))
	p.Add(inHex, []byte(strings.ToUpper(text)))
}

// base64Core returns the base64 characters that depend only on b, when phase other bytes
// precede b and any bytes follow it.
func base64Core(b []byte, phase int) []byte {
	text := base64.StdEncoding.EncodeToString(append(make([]byte, phase), b...))
	from := (phase*8 + 5) / 6
	to := (phase + len(b)) * 8 / 6
	return []byte(text)[from:to]
}

// Key is a secret that must not be found.
type Key struct {
	Name  string
	Bytes []byte
}

// AddKeys adds the keys to p, raw and in hex. For a key of 16 or 32 bytes it also adds the
// AES round keys of both directions, and the GHASH key that AES-GCM derives.
func AddKeys(p *Patterns, keys []Key) {
	raw := p.Class("raw key", Window)
	inHex := p.Class("key in hex", 16)
	rounds := p.Class("AES round key", Window)
	ghash := p.Class("GHASH key", Window)
	for _, k := range keys {
		p.Add(raw, k.Bytes)
		text := hex.EncodeToString(k.Bytes)
		p.Add(inHex, []byte(text))
		p.Add(inHex, []byte(strings.ToUpper(text)))
		if len(k.Bytes) != 16 && len(k.Bytes) != 32 {
			continue
		}
		enc, dec := expandKey(k.Bytes)
		for _, words := range [][]uint32{enc, dec} {
			p.Add(rounds, bigEndian(words))
			p.Add(rounds, littleEndian(words))
		}
		h := ghashKey(k.Bytes)
		p.Add(ghash, h)
		p.Add(ghash, reversed(h))
	}
}

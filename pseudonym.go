package cloakroom

import (
	"database/sql/driver"
	"encoding/base32"
	"encoding/binary"
	"strings"
)

// Pseudonym is the random UUID (RFC 9562, version 4) that stands for a subject
// outside Cloakroom. It is personal data for anyone who can resolve it, so
// it never appears in a log line or an error text.
type Pseudonym [16]byte

// PseudonymTextLen is the length of the one accepted text form: hex digits in
// groups of 8-4-4-4-12, as in 0b5c1f3e-8a4d-4e6f-9b2a-7c8d9e0f1a2b.
const PseudonymTextLen = 36

// ParsePseudonym reads the canonical text form (either case). It returns
// [ErrMalformedID] for anything else, braces, urn forms and the nil UUID
// included, and [ErrNotRandomID] for a UUID that is not version 4 of the
// RFC 9562 variant: such ids can be guessed or tell the time of enrolment.
//
// It does not allocate, and the text may live in guarded memory.
func ParsePseudonym(text []byte) (Pseudonym, error) {
	if len(text) != PseudonymTextLen ||
		text[8] != '-' || text[13] != '-' || text[18] != '-' || text[23] != '-' {
		return Pseudonym{}, ErrMalformedID
	}
	le := binary.LittleEndian
	a, badA := fromHex(le.Uint64(text))
	b, badB := fromHex(uint64(le.Uint32(text[9:])) | uint64(le.Uint32(text[14:]))<<32)
	c, badC := fromHex(uint64(le.Uint32(text[19:])) | uint64(le.Uint32(text[24:]))<<32)
	d, badD := fromHex(le.Uint64(text[28:]))
	if badA|badB|badC|badD != 0 || a|b|c|d == 0 {
		return Pseudonym{}, ErrMalformedID
	}
	if b>>20&0xf != 4 || c>>6&3 != 2 { // high bits of bytes 6 and 8
		return Pseudonym{}, ErrNotRandomID
	}
	var id Pseudonym
	le.PutUint64(id[0:], uint64(a)|uint64(b)<<32)
	le.PutUint64(id[8:], uint64(c)|uint64(d)<<32)
	return id, nil
}

// SetRandomForm turns 16 random bytes into a version-4 UUID by setting the
// version and variant bits.
func (p *Pseudonym) SetRandomForm() {
	p[6] = p[6]&0x0f | 0x40
	p[8] = p[8]&0x3f | 0x80
}

// AppendText appends the canonical lower-case text form to dst.
func (p Pseudonym) AppendText(dst []byte) []byte {
	le := binary.LittleEndian
	from := len(dst)
	dst = append(dst, "------------------------------------"...)
	text := dst[from : from+PseudonymTextLen]
	b := toHex(le.Uint32(p[4:]))
	c := toHex(le.Uint32(p[8:]))
	le.PutUint64(text[0:], toHex(le.Uint32(p[0:])))
	le.PutUint32(text[9:], uint32(b))
	le.PutUint32(text[14:], uint32(b>>32))
	le.PutUint32(text[19:], uint32(c))
	le.PutUint32(text[24:], uint32(c>>32))
	le.PutUint64(text[28:], toHex(le.Uint32(p[12:])))
	return dst
}

// String returns the canonical text form.
func (p Pseudonym) String() string { return string(p.AppendText(nil)) }

// MarshalText returns the canonical text form, for JSON among others.
func (p Pseudonym) MarshalText() ([]byte, error) { return p.AppendText(nil), nil }

// UnmarshalText parses text with [ParsePseudonym].
func (p *Pseudonym) UnmarshalText(text []byte) (err error) {
	*p, err = ParsePseudonym(text)
	return err
}

// lanes, multiplied by a byte, repeats the byte eight times. Pseudonyms are parsed and printed eight
// hex digits at a time, because one resolve handles a hundred of them.
const lanes = 0x0101010101010101

// fromHex decodes eight hex digits, the first in the lowest byte, into four
// bytes, the first in the lowest byte. bad is not 0 if a byte is not a hex digit.
// Such a byte gives a nibble above 15, or one that encodes to a different digit.
func fromHex(digits uint64) (out uint32, bad uint64) {
	letters := digits >> 6 & lanes // 1 where the byte can only be a letter
	nibbles := digits&(lanes*0x0f) + letters*9
	bad = nibbles&(lanes*0xf0) | (digitsOf(nibbles) ^ (digits | letters<<5))
	pairs := (nibbles<<4 | nibbles>>8) & 0x00ff00ff00ff00ff
	pairs = (pairs | pairs>>8) & 0x0000ffff0000ffff
	return uint32(pairs | pairs>>16), bad
}

// toHex is the inverse of fromHex. It returns lower-case digits.
func toHex(in uint32) uint64 {
	pairs := (uint64(in) | uint64(in)<<16) & 0x0000ffff0000ffff
	pairs = (pairs | pairs<<8) & 0x00ff00ff00ff00ff
	return digitsOf(pairs>>4&0x000f000f000f000f | pairs<<8&0x0f000f000f000f00)
}

// digitsOf turns eight values of 0 to 15 into lower-case digits.
func digitsOf(nibbles uint64) uint64 {
	letters := (nibbles + lanes*6) >> 4 & lanes
	return nibbles + lanes*'0' + letters*('a'-'0'-10)
}

// MarkerLen is the length of a marker.
const MarkerLen = 28

const markerPrefix = "ck"

var markerEncoding = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)

// Marker returns the pseudonym as one word that fits where an application expects a name: "ck" and the 16 bytes in
// base32 (RFC 4648, lower case, no padding). Applications store markers for ever, so this form never changes.
func (p Pseudonym) Marker() string { return markerPrefix + markerEncoding.EncodeToString(p[:]) }

// ParseMarker is the inverse of [Pseudonym.Marker]. It ignores letter case, and returns [ErrMalformedID] for any
// other text.
func ParseMarker(text string) (Pseudonym, error) {
	var id Pseudonym
	lower := strings.ToLower(text)
	if len(text) != MarkerLen || len(lower) != MarkerLen { // ToLower shrinks the 3-byte Kelvin sign to an ASCII k
		return id, ErrMalformedID
	}
	_, err := markerEncoding.Decode(id[:], []byte(lower[len(markerPrefix):]))
	id.SetRandomForm() // the comparison below then also checks the prefix, the UUID version and variant, and the unused bits
	if err != nil || id.Marker() != lower {
		return Pseudonym{}, ErrMalformedID
	}
	return id, nil
}

// Value implements [driver.Valuer], for a column of type uuid or text. The zero Pseudonym is NULL.
func (p Pseudonym) Value() (driver.Value, error) {
	if p == (Pseudonym{}) {
		return nil, nil
	}
	return p.String(), nil
}

// Scan implements the Scanner of database/sql. It reads the text form or 16 bytes, and refuses what [ParsePseudonym] refuses.
// NULL gives the zero Pseudonym, which stands for nobody.
func (p *Pseudonym) Scan(src any) error {
	switch src := src.(type) {
	case nil:
		*p = Pseudonym{}
		return nil
	case string:
		return p.UnmarshalText([]byte(src))
	case [16]byte:
		return p.UnmarshalText(Pseudonym(src).AppendText(nil))
	case []byte:
		if len(src) == len(p) {
			return p.Scan([16]byte(src))
		}
		return p.UnmarshalText(src)
	}
	return ErrMalformedID
}

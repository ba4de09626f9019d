package cloakroom

import (
	"encoding/base32"
	"strings"
)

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

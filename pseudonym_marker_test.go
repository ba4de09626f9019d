package cloakroom_test

import (
	"errors"
	"strings"
	"testing"

	"cloakroom"
)

// Python's base64.b32encode gave this marker.
const markedID, marker = "0b5c1f3e-8a4d-4e6f-9b2a-7c8d9e0f1a2b", "ckbnob6pukjvhg7gzkpsgz4dy2fm"

func TestTheMarkerOfAPseudonymNeverChanges(t *testing.T) {
	id, err := cloakroom.ParseMarker(strings.ToUpper(marker[:9]) + marker[9:])
	if err != nil || id.String() != markedID || id.Marker() != marker {
		t.Errorf("got %s, %s, %v, want %s, %s", id, id.Marker(), err, markedID, marker)
	}
}

func TestAPseudonymHasOnlyOneMarker(t *testing.T) {
	for name, text := range map[string]string{
		"empty":          "",
		"a Kelvin sign":  "c\u212a" + marker[2:],
		"another prefix": "xk" + marker[2:],
		"too long":       marker + "a",
		"unused bits":    marker[:27] + "n",
		"a line break":   marker[:27] + "\n",
		"not version 4":  cloakroom.Pseudonym{6: 0x10, 8: 0x80}.Marker(),
		"wrong variant":  cloakroom.Pseudonym{6: 0x40, 8: 0xc0}.Marker(),
	} {
		if _, err := cloakroom.ParseMarker(text); !errors.Is(err, cloakroom.ErrMalformedID) {
			t.Errorf("%s: got %v, want %v", name, err, cloakroom.ErrMalformedID)
		}
	}
}

func FuzzParseMarker(f *testing.F) {
	f.Fuzz(func(t *testing.T, text string) {
		id, err := cloakroom.ParseMarker(text)
		if err != nil {
			return
		}
		if again, err := cloakroom.ParsePseudonym([]byte(id.String())); err != nil || again.Marker() != strings.ToLower(text) {
			t.Errorf("%q gave %s, whose marker is %q: %v", text, id, again.Marker(), err)
		}
	})
}

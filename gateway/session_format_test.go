package gateway

import (
	"slices"
	"testing"

	"cloakroom/client"
)

// Release 0.4.0 has stored such values. A session that was signed out must stay so after an upgrade.
func TestSignOutsStoredByRelease040AreStillRead(t *testing.T) {
	for stored, want := range map[string][]string{
		"signed out:":                       nil,
		"signed out: ABCDEFGHIJ KLMNOPQRST": {"ABCDEFGHIJ", "KLMNOPQRST"},
	} {
		if got := signOuts(client.Found{Fields: client.Fields{"sign_in": client.Text(stored)}}); !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", stored, got, want)
		}
	}
}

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
		"signed out: budget:00 KLMNOPQRST":  {"KLMNOPQRST"}, // an older gateway has added a sign-out
	} {
		if got := parseSignIn(client.Found{Fields: client.Fields{"sign_in": client.Text(stored)}}).signOuts; !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", stored, got, want)
		}
	}
}

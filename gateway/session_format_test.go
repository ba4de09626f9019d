package gateway

import (
	"log/slog"
	"slices"
	"testing"
	"time"

	"cloakroom/client"
	"cloakroom/internal/test/golden"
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

// Release 0.12.0 wrote the file, when session_ttl grew from one hour to two.
func TestSessionsFileOfFormat1(t *testing.T) {
	cfg := &Config{Data: t.TempDir()}
	for _, ttl := range []time.Duration{time.Hour, 2 * time.Hour} {
		cfg.sessionTTL = ttl
		if _, err := cfg.SaveSessionTTL(time.Unix(1_800_000_000, 0)); err != nil {
			t.Fatal(err)
		}
	}
	golden.Check(t, "testdata/sessions.json", golden.Read(t, cfg.sessionsPath()))

	got, err := (&Config{Data: "testdata"}).readSessionsFile()
	if want := (sessionsFile{Format: 1, TTL: 7200, StartedAfter: 1_799_996_400}); err != nil || got != want {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
}

// Release 0.12.0 stored the value. A reader must keep their budget after an upgrade, and get the same one when they sign up again.
func TestTheBudgetKeyStoredByRelease0120StillBelongsToItsLogin(t *testing.T) {
	keys := &keyring{cfg: &Config{Data: "testdata"}, log: slog.Default(), now: func() time.Time { return time.Unix(1_800_000_000, 0) }}
	fresh := signInValue{budget: keys.encryptedBudgetKey(client.Source{Issuer: "https://login.example.org", Subject: "ada"})}
	stored := parseSignIn(client.Found{Fields: client.Fields{"sign_in": client.Text(string(golden.Read(t, "testdata/sign_in.golden")))}})
	if got, want := keys.budgetKey(stored), keys.budgetKey(fresh); got == "" || got != want {
		t.Errorf("got the key %q, want %q", got, want)
	}
}

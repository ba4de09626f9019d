package audit

import (
	"strings"
	"testing"
	"time"

	"cloakroom/securemem/securememtest"
)

func actorKeys(t testing.TB) ActorKeys {
	memory := securememtest.Open(t)
	return func(year int, month time.Month) (AEAD, error) {
		return memory.NewXAEAD([]byte{byte(year), byte(month), 31: 0})
	}
}

func TestEncryptedActorsHideRepeatsAndDecryptWithTheirMonthsKey(t *testing.T) {
	actors, key, texts := NewActors(actorKeys(t)), &monthKey[AEAD]{keys: actorKeys(t)}, map[string]bool{}
	for i, actor := range []string{"a", "a", "Müller", strings.Repeat("x", 32), strings.Repeat("x", 256)} {
		sealed, err := actors.Encrypt([]byte(actor), time.Date(2026, 12, 31, 23, 59, 58+i, 0, time.UTC))
		if got, opened := decryptActor(key, time.Time{}, sealed.text); err != nil || opened != nil || got != actor {
			t.Errorf("got %q, %v, %v, want %q", got, err, opened, actor)
		}
		if texts[sealed.text] || len(actor) <= actorPadding && len(sealed.text) != 100 {
			t.Errorf("%s shows that it is repeated, or its length", sealed.text)
		}
		texts[sealed.text] = true
	}
}

const goldenActor = "AV8DAYnOGDWI3_jTvPoCVCsPh_1b8gNWee5XKl62rqZYkfn9Y2q4aPj5kE2RGvQVf8tbqD1IRhES-I7Ospt7rS4X-GMdeg4lucr7"

// GoldenActor is for the tests outside the package.
var GoldenActor = Actor{text: goldenActor}

func TestAnActorOfFormat1CanStillBeDecrypted(t *testing.T) {
	if got, err := decryptActor(&monthKey[AEAD]{keys: actorKeys(t)}, time.Time{}, goldenActor); got != "staff-4711" {
		t.Errorf("got %q, %v", got, err)
	}
}

func FuzzActor(f *testing.F) {
	key := &monthKey[AEAD]{keys: actorKeys(f)}
	f.Fuzz(func(t *testing.T, text string) {
		if got, err := decryptActor(key, time.Time{}, text); err == nil && got != "staff-4711" {
			t.Errorf("a changed actor opens as %q", got)
		}
	})
}

func TestAHistorySearchFlagsOldEntriesThatDoNotNameTheirSubjects(t *testing.T) {
	for action, outcome := range map[string]string{"hold": "intent", "lookup": "ok", "erase": "intent", "status": "ok"} {
		log, err := New(Config{})
		if err != nil {
			t.Fatal(err)
		}
		log.Note(&Entry{Principal: "app", Action: action, Outcome: outcome})
		s := Search{Query: Query{Principal: "app", History: true}}
		if s.Memory(t.Context(), log.Recent(nil)); s.Unnamed.IsZero() != (action == "status") {
			t.Errorf("%s: got %v", action, s.Unnamed)
		}
	}
}

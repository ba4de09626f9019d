package idtext_test

import (
	"errors"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/internal/idtext"
)

const typedID, marker = "0b5c1f3e-8a4d-4e6f-9b2a-7c8d9e0f1a2b", "ckbnob6pukjvhg7gzkpsgz4dy2fm"

func TestPeopleMayTypeAMarkerInEveryFormThatTheySee(t *testing.T) {
	for _, text := range []string{typedID, marker, "@" + marker, marker + "@people.invalid", marker + "@id.shop-1.example"} {
		for _, text := range []string{text, strings.ToUpper(text)} {
			if id, err := idtext.ParseTyped([]byte(text)); err != nil || id.String() != typedID {
				t.Errorf("%s: got %s, %v", text, id, err)
			}
		}
	}
}

func TestTheErrorForAMistypedMarkerNamesTheCauseWithoutQuotingIt(t *testing.T) {
	for text, want := range map[string]string{
		marker[:27]:                       "it has 27 characters",
		marker + marker:                   "it has 56 characters",
		marker[:9] + "0" + marker[10:]:    "the digits 2 to 7",
		marker + ".":                      "the digits 2 to 7",
		marker[:27] + "n":                 "a character is wrong",
		marker + "@":                      "only a domain",
		"@" + marker + "@" + marker:       "only a domain",
		marker + "@a.example " + marker:   "only a domain",
		"ckent@example.org":               "it has 5 characters",
		"@" + typedID:                     "36 characters",
		"ada.lovelace@people.example.org": "36 characters",
	} {
		id, err := idtext.ParseTyped([]byte(text))
		if !errors.Is(err, cloakroom.ErrMalformedID) || id != (cloakroom.Pseudonym{}) ||
			!strings.Contains(err.Error(), want) || strings.Contains(err.Error(), text[2:8]) {
			t.Errorf("%s: got %s, %v, want %q", text, id, err, want)
		}
	}
}

func TestActorConvertsAMarkerToItsPseudonymAndKeepsOtherNames(t *testing.T) {
	if got := idtext.Actor("@" + marker); got != typedID {
		t.Errorf("got %s, want %s", got, typedID)
	}
	for _, actor := range []string{"", "ckent", "ckent@example.org", marker[:27], strings.ToUpper(typedID)} {
		if got := idtext.Actor(actor); got != actor {
			t.Errorf("%q became %q", actor, got)
		}
	}
}

func FuzzParseTyped(f *testing.F) {
	f.Fuzz(func(t *testing.T, text string) {
		id, err := idtext.ParseTyped([]byte(text))
		if lower := strings.ToLower(text); err == nil && lower != id.String() && !strings.HasPrefix(strings.TrimPrefix(lower, "@"), id.Marker()) {
			t.Errorf("%q gave %s", text, id)
		}
	})
}

package jwks

import (
	"slices"
	"strings"
	"testing"

	"cloakroom/internal/test/jwttest"
)

func TestParseKeepsTheKeysThatVerifyAndNamesEachFault(t *testing.T) {
	set := jwttest.Set(jwttest.NewKey("b"), jwttest.NewKey("a"))
	with := func(members string) string { return strings.Replace(set, `"kid":"b"`, `"kid":"b",`+members, 1) }
	for text, want := range map[string]string{
		set:                                       "keys a b.",
		"\ufeff" + set + "\r\n":                   "keys a b.",
		with(`"use":"sig","alg":"ES256"`):         "keys a b.",
		with(`"key_ops":["verify"]`):              "keys a b.",
		with(`"use":"jwt-svid"`):                  "keys a b.",
		with(`"use":"enc"`):                       "keys a.",
		with(`"alg":"RS256"`):                     "keys a.",
		with(`"key_ops":["encrypt"]`):             "keys a.",
		strings.Replace(set, `"EC"`, `"X"`, 1):    "keys a.",
		with(`"d":"secret"`):                      "private or symmetric",
		with(`"kid":"c"`):                         "not a JSON Web Key Set",
		`{"keys":[{"kty":"oct","k":"secret"}]}`:   "private or symmetric",
		jwttest.Set(jwttest.NewRSAKey("a", 1024)): "has no key",
		`{"keys":[]}`:                             "has no key",
		`{"jwks_uri":"https://a.example"}`:        "discovery document",
		set[:len(set)-1]:                          "not a JSON Web Key Set",
		"-----BEGIN PUBLIC KEY-----":              "not a JSON Web Key Set",
	} {
		keys, err := Parse([]byte(text))
		got := "keys"
		for _, key := range keys {
			got += " " + key.ID
		}
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got+".", want) || strings.Contains(got, "secret") {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestAGoodKeyIsKeptWhateverElseItsEntryHolds(t *testing.T) {
	for _, key := range []*jwttest.Key{jwttest.NewKey("a"), jwttest.NewRSAKey("a", 2048)} {
		set := jwttest.Set(key)
		want, err := Parse([]byte(set))
		if err != nil {
			t.Fatal(err)
		}
		texts := []string{strings.Replace(set, `"}]}`, `="}]}`, 1)}
		for _, members := range []string{
			`"x5c":["bm8gY2VydGlmaWNhdGU="]`, `"x5c":"text"`, `"x5u":"::"`, `"x5t":"AB:CD"`, `"x5t":"AAAA"`, `"x5t#S256":"a+b/="`,
			`"d":null,"k":null,"p":null,"use":null,"alg":null,"key_ops":null`, `"d":"","use":"","alg":"","key_ops":[ ],"x5c":[]`,
			`"issuer":{"a":1},"exp":1e999,"qi":7`,
		} {
			texts = append(texts, strings.Replace(set, `"kid":"a"`, `"kid":"a",`+members, 1))
		}
		for _, text := range texts {
			if got, err := Parse([]byte(text)); !slices.Equal(got, want) {
				t.Errorf("%s: got %v and %v", text, got, err)
			}
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(jwttest.Set(jwttest.NewKey("a"))))
	f.Fuzz(func(t *testing.T, text []byte) {
		keys, err := Parse(text)
		if (err == nil) != (len(keys) > 0) {
			t.Fatalf("got %d keys and %v", len(keys), err)
		}
		for _, key := range keys {
			if public, err := key.Public(); err == nil && algorithmOf(public) == "" {
				t.Fatalf("a key of type %T", public)
			}
		}
	})
}

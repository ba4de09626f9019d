package workload

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/test/jwttest"
)

const (
	now        = 1_000_000
	ours       = `"cloakroom:00000000000000000000000000000000"`
	goodHeader = `{"alg":"ES256","kid":"ec"}`
	goodClaims = `{"iss":"k8s","sub":"web","aud":` + ours + `,"exp":1000600}`
)

// fixture is a cluster with the platform k8s, whose workload web is bound.
type fixture struct {
	Verifier
	view   directory.View
	key    *jwttest.Key
	uptime time.Duration
}

func newFixture(t testing.TB, more ...*jwttest.Key) *fixture {
	f := &fixture{key: jwttest.NewKey("ec")}
	f.Uptime = func() time.Duration { return f.uptime }
	f.trust(t, "k8s", append(more, f.key)...)
	return f
}

func (f *fixture) trust(t testing.TB, name string, keys ...*jwttest.Key) {
	parsed, err := ParseKeys([]byte(jwttest.Set(keys...)))
	if err != nil {
		t.Fatal(err)
	}
	f.view.Platforms = append(f.view.Platforms, directory.Platform{Name: name, Iss: "k8s", Keys: parsed})
}

func (f *fixture) request(token, from string) *Request {
	isBound := func(w directory.Workload) bool { return w == directory.Workload{Platform: "k8s", Sub: "web"} }
	return &Request{Token: []byte(token), From: from, View: &f.view, Now: time.Unix(now, 0), IsBound: isBound}
}

func check(r *Request) verdict { return checkAtPlatforms(r, true) }

func (f *fixture) withHeader(members string) string {
	return f.key.Sign(strings.Replace(goodHeader, "}", ","+members+"}", 1), goodClaims)
}

func (f *fixture) withClaims(replace ...string) string {
	return f.key.Sign(goodHeader, strings.NewReplacer(replace...).Replace(goodClaims))
}

func TestGoodTokensAreAccepted(t *testing.T) {
	f := newFixture(t)
	for i, token := range []string{
		f.withClaims(),
		f.withClaims(ours, `["other",`+ours+`]`),
		f.withClaims("1000600", "1000001.5"),
		f.withClaims("1000600", `1086460,"iat":1000060,"nbf":1000060`),
		f.withClaims("1000600", `1086400,"iat":999700`),
		f.withClaims("}", `,"SUB":"other","more":"`+strings.Repeat("x", 2800)+`"}`),
		f.withHeader(`"typ":"application/AT+JWT","x5t":"a"`),
		f.key.Sign(` { "alg" : "ES256" }`, goodClaims),
	} {
		if got := check(f.request(token, "")); got.reason != nil || !got.identity.TrustedIn(&f.view) {
			t.Errorf("token %d: %v", i, got.reason)
		}
	}
}

func TestBadTokensAreRefusedAndOnlyTheOperatorLearnsWhy(t *testing.T) {
	rsa, stranger := jwttest.NewRSAKey("rsa", 2048), jwttest.NewKey("ec")
	f := newFixture(t, rsa)
	good := rsa.Sign(`{"alg":"RS256","kid":"rsa"}`, goodClaims)
	if _, err := f.Verify(f.request(good, "")); err != nil {
		t.Fatal(err)
	}
	unsigned := func(header string) string { return jwttest.Encode(header) + "." + jwttest.Encode(goodClaims) }
	asHMAC := unsigned(`{"alg":"HS256","kid":"rsa"}`)
	mac := hmac.New(sha256.New, []byte(f.view.Platforms[0].Keys[1].PKIX))
	mac.Write([]byte(asHMAC))
	strangersKey := strings.TrimSuffix(strings.TrimPrefix(jwttest.Set(stranger), `{"keys":[`), "]}")
	last := len(good) - 1

	for reason, tokens := range map[string][]string{
		"and not RS256 or ES256": {unsigned(`{"alg":"none"}`) + ".", unsigned(`{"alg":"nOnE"}`) + ".", asHMAC + "." + jwttest.Encode(mac.Sum(nil)),
			f.key.Sign(`{"ALG":"ES256","kid":"ec"}`, goodClaims), rsa.Sign(`{"alg":"PS256","kid":"rsa"}`, goodClaims)},
		"signature does not match": {f.key.Sign(`{"alg":"RS256","kid":"ec"}`, goodClaims), rsa.Sign(`{"alg":"ES256","kid":"rsa"}`, goodClaims),
			stranger.Sign(goodHeader, goodClaims), unsigned(goodHeader) + ".", unsigned(goodHeader) + "." + jwttest.Encode(make([]byte, 64))},
		"has no key with the kid": {stranger.Sign(`{"alg":"ES256"}`, goodClaims), f.key.Sign(`{"alg":"ES256","kid":"../ec"}`, goodClaims)},
		"crit or b64":             {f.withHeader(`"crit":["x"],"x":1`), f.withHeader(`"crit":[]`), f.withHeader(`"crit":null`), f.withHeader(`"b64":true`)},
		"brings a key": {stranger.Sign(`{"alg":"ES256","jwk":`+strangersKey+`}`, goodClaims), f.withHeader(`"jku":"https://a.example"`),
			f.withHeader(`"x5u":"https://a.example"`), f.withHeader(`"x5c":[]`)},
		"another kind of token": {f.withHeader(`"typ":"logout+jwt"`)},
		"malformed": {f.withHeader(`"alg":"ES256"`), f.withClaims("{", `{"sub":"other",`), f.withClaims("}", `,"s\u0075b":"web"}`),
			f.withClaims("1000600", `"1000600"`), f.withClaims(ours, "[1,"+ours+"]"), f.withClaims("}", "}{}"), f.withClaims("}", `,"a":"`+"\xff"+`"}`),
			good + "==", good + "\n", good + ".a.b", good[:last] + string(good[last]+1), strings.Repeat(".", 4000)},
		"more than 4096 bytes":           {f.withClaims("}", `,"more":"`+strings.Repeat("x", 3000)+`"}`)},
		`no platform has the iss "k8s/"`: {f.withClaims(`"k8s"`, `"k8s/"`)},
		`aud is ["other"]`:               {f.withClaims(ours, `"other"`), f.withClaims(ours, `["other"]`), f.withClaims(ours, `"other"`, "1000600", "1")},
		"aud is []":                      {f.withClaims(ours, "[]"), f.withClaims(ours, "null"), f.withClaims(`"aud"`, `"AUD"`)},
		"has no exp":                     {f.withClaims("1000600", "null"), f.withClaims(`"exp"`, `"Exp"`)},
		"not valid yet":                  {f.withClaims("}", `,"nbf":1000061}`), f.withClaims("}", `,"iat":1000061}`)},
		"longer than 24 hours":           {f.withClaims("1000600", "1087001"), f.withClaims("1000600", "1e300"), f.withClaims("}", `,"iat":0}`)},
		"not a bearer token":             {f.withClaims("}", `,"cnf":{"jkt":"a"}}`)},
		`bound to the sub "Web"`:         {f.withClaims("web", "Web"), f.withClaims("web", "Web", "1000600", "1")},
		"has expired":                    {f.withClaims("1000600", "1000000"), f.withClaims("1000600", "-1e300")},
	} {
		want := cloakroom.ErrUnauthenticated
		if reason == "has expired" {
			want = ErrExpired
		}
		for i, token := range tokens {
			v := Verifier{Uptime: f.Uptime}
			_, err := v.Verify(f.request(token, ""))
			if said := fmt.Sprint(v.Refusals()); err != want || !strings.Contains(said, reason) {
				t.Errorf("%s, token %d: the caller gets %v, and the operator %s", reason, i, err, said)
			}
		}
	}
}

func TestAPlatformCannotActAsAnotherWithTheSameIss(t *testing.T) {
	f := newFixture(t)
	other := jwttest.NewKey("ec")
	f.trust(t, "staging", other)
	for range 2 {
		if got := check(f.request(other.Sign(goodHeader, goodClaims), "")); !strings.Contains(fmt.Sprint(got.reason), "staging: no live principal") {
			t.Errorf("the other platform's token: %v", got.reason)
		}
		if got := check(f.request(f.withClaims(), "")); got.reason != nil {
			t.Error(got.reason)
		}
		slices.Reverse(f.view.Platforms)
	}
}

func TestAPlatformsAudienceAndClaimReplaceTheDefaults(t *testing.T) {
	f := newFixture(t)
	f.view.Platforms[0].Audience = "api://a"
	f.view.Platforms[0].Claim = "app"
	with := func(members string) string { return f.withClaims(ours, `"api://a"`, `"sub":"web"`, members) }
	for reason, tokens := range map[string][]string{
		"<nil>":               {with(`"sub":"machine","app":"web"`), with(`"app":"w\u0065b"`)},
		`and lacks "api://a"`: {f.withClaims("}", `,"app":"web"}`)},
		"bound to the app":    {with(`"sub":"web","app":"web2"`), with(`"app":"*"`)},
		"malformed":           {with(`"app":"other","app":"web"`)},
		"app is missing, empty or no string": {with(`"sub":"web"`), with(`"App":"web"`), with(`"app":["web"]`), with(`"app":null`),
			with(`"app":""`), with(`"app":1`), with(`"app":true`), with(`"app":{"app":"web"}`), with(`"a":{"app":"web"}`)},
	} {
		for i, token := range tokens {
			if got := check(f.request(token, "")); !strings.Contains(fmt.Sprint(got.reason), reason) {
				t.Errorf("%s, token %d: got %v", reason, i, got.reason)
			}
		}
	}

	id := check(f.request(with(`"app":"web"`), "")).identity
	entry := f.view.Platforms[0]
	for _, c := range []struct {
		audience, claim string
		want            bool
	}{{"api://a", "app", true}, {"", "app", false}, {"api://a", "", false}} {
		entry.Audience, entry.Claim = c.audience, c.claim
		if id.TrustedIn(&directory.View{Platforms: []directory.Platform{entry}}) != c.want {
			t.Errorf("a verified JWT under %+v", c)
		}
	}
}

func TestTwoPlatformsWithTheSameKeysEachApplyTheirOwnEntry(t *testing.T) {
	f := newFixture(t)
	f.trust(t, "other", f.key)
	f.view.Platforms[1].Audience = "api://a"
	for range 2 {
		if got := check(f.request(f.withClaims(), "")); got.reason != nil {
			t.Error(got.reason)
		}
		said := fmt.Sprint(check(f.request(f.withClaims(ours, `"api://a"`), "")).reason)
		if !strings.Contains(said, "k8s: aud is") || !strings.Contains(said, "other: no live principal") {
			t.Error(said)
		}
		slices.Reverse(f.view.Platforms)
	}

	// Only the other entry has fetched the key so far.
	f.view.Platforms[0].Keys = nil
	for url, want := range map[string]string{"https://a": "[k8s]", "https://b": "[]"} {
		f.view.Platforms[0].KeysURL = url
		f.view.Platforms[1].KeysURL = "https://a"
		if got := check(f.request(f.withClaims(), "")).mayHaveNewKey; fmt.Sprint(got) != want {
			t.Errorf("%s: fetches for %v, want %s", url, got, want)
		}
	}
}

func TestAFloodOfBadTokensIsLimitedAndHidesNoSignedRefusal(t *testing.T) {
	f := newFixture(t)
	f.Verify(f.request(f.withClaims("web", "misspelt"), "a"))
	checked := 0
	for i := range 10 * maxFailuresPerSecond {
		token := jwttest.Encode(fmt.Sprintf(`{"alg":"%d"}`, i)) + ".e30."
		if _, err := f.Verify(f.request(token, fmt.Sprint(i))); !errors.Is(err, cloakroom.ErrOverloaded) {
			checked++
		}
	}
	if said := f.Refusals(); checked > maxFailuresPerSecond+senderGroups || len(said) != maxRefusals+1 || !strings.Contains(said[0].Reason, "misspelt") {
		t.Errorf("%d checks, and the refusals %v", checked, said)
	}

	f.uptime += time.Second
	for i := range 3 * maxFailuresPerSecond { // a repeated token counts once
		if _, err := f.Verify(f.request(fmt.Sprint("..", i/3), "flood")); !errors.Is(err, cloakroom.ErrUnauthenticated) {
			t.Fatal(err)
		}
	}
	other := "service"
	for f.failures.groupOf(other) == f.failures.groupOf("flood") {
		other += "!"
	}
	for from, want := range map[string]error{"flood": cloakroom.ErrOverloaded, other: nil} {
		if _, err := f.Verify(f.request(f.withClaims(), from)); !errors.Is(err, want) {
			t.Errorf("%s gets %v", from, err)
		}
	}
}

func TestATokenThatIsTriedAtManyPlatformsCountsForEach(t *testing.T) {
	f := newFixture(t)
	for i := range 9 {
		f.trust(t, fmt.Sprint("other", i), jwttest.NewKey("ec"))
	}
	var err error
	for range maxFailuresPerSecond/10 + 1 {
		_, err = f.Verify(f.request(jwttest.NewKey("ec").Sign(goodHeader, goodClaims), "flood"))
	}
	if !errors.Is(err, cloakroom.ErrOverloaded) {
		t.Errorf("got %v", err)
	}
}

// Release 0.11.0 left out the second entry of these sets, so the first had the only key.
func TestAKidMayBeMissingAmongSeveralKeys(t *testing.T) {
	const withoutKid = `{"alg":"ES256"}`
	for _, c := range []struct{ id, header string }{{"ec", withoutKid}, {"", withoutKid}, {"", goodHeader}, {"", `{"alg":"ES256","kid":"b"}`}} {
		f := newFixture(t)
		key := jwttest.NewKey(c.id)
		set := strings.Replace(jwttest.Set(key, jwttest.NewKey("b")), `"kid":"b"`, `"kid":"b","x5t":"zz"`, 1)
		keys, err := ParseKeys([]byte(set))
		if len(keys) != 2 {
			t.Fatal(keys, err)
		}
		f.view.Platforms[0].Keys = keys
		if _, err := f.Verify(f.request(key.Sign(c.header, goodClaims), "")); err != nil {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestAKeyWithoutKidDoesNotKeepANewKeyFromBeingFetched(t *testing.T) {
	f := newFixture(t, jwttest.NewKey(""))
	f.view.Platforms[0].KeysURL = "https://a"
	token := jwttest.NewKey("new").Sign(`{"alg":"ES256","kid":"new"}`, goodClaims)
	if got := check(f.request(token, "")); len(got.mayHaveNewKey) != 1 {
		t.Error(got.reason)
	}
}

func TestAFloodWithoutKidIsLimitedAndDelaysNoTokenWithOne(t *testing.T) {
	var more []*jwttest.Key
	for i := range directory.MaxPlatformKeys - 1 {
		more = append(more, jwttest.NewKey(fmt.Sprint(i)))
	}
	f := newFixture(t, more...)
	stranger := jwttest.NewKey("")
	const senders = 100
	for i := range senders {
		f.Verify(f.request(stranger.Sign(`{"alg":"ES256"}`, goodClaims), fmt.Sprint(i)))
	}
	if f.failures.checks > maxChecksForGuesses+directory.MaxPlatformKeys+senders {
		t.Errorf("%d checks", f.failures.checks)
	}
	service := "service"
	for f.failures.failed[f.failures.groupOf(service)] {
		service += "!"
	}
	if _, err := f.Verify(f.request(f.withClaims(), service)); err != nil {
		t.Errorf("with a kid: %v", err)
	}
	withoutKid := f.request(f.key.Sign(`{"alg":"ES256"}`, goodClaims), service)
	if _, err := f.Verify(withoutKid); !errors.Is(err, cloakroom.ErrOverloaded) {
		t.Errorf("without a kid: %v", err)
	}
	f.uptime += time.Second
	if _, err := f.Verify(withoutKid); err != nil {
		t.Errorf("after the flood: %v", err)
	}
}

func TestFaultyEntriesAreLeftOutOfASetWithTooManyKeys(t *testing.T) {
	keys := []*jwttest.Key{jwttest.NewKey("good")}
	for range directory.MaxPlatformKeys {
		keys = append(keys, jwttest.NewKey("other"))
	}
	set := jwttest.Set(keys...)
	for _, fault := range []string{`"x5t":"zz"`, `"key_ops":[]`} {
		got, err := ParseKeys([]byte(strings.ReplaceAll(set, `"kid":"other"`, `"kid":"other",`+fault)))
		if len(got) != 1 || got[0].ID != "good" {
			t.Errorf("%s: got %d keys and %v", fault, len(got), err)
		}
	}
	for _, text := range []string{set, strings.ReplaceAll(set, `"kid"`, `"x5t":"zz","kid"`)} {
		if _, err := ParseKeys([]byte(text)); !strings.Contains(fmt.Sprint(err), "more than 32 keys") {
			t.Errorf("got %v", err)
		}
	}
}

func FuzzToken(f *testing.F) {
	cluster := newFixture(f)
	f.Add(jwttest.NewKey("ec").Sign(goodHeader, goodClaims))
	f.Fuzz(func(t *testing.T, token string) {
		if check(cluster.request(token, "")).signed {
			t.Fatal("a token that the platform has not signed")
		}
	})
}

func FuzzSignedClaims(f *testing.F) {
	cluster := newFixture(f)
	f.Add(goodHeader, goodClaims)
	f.Fuzz(func(t *testing.T, header, claims string) {
		id := check(cluster.request(cluster.key.Sign(header, claims), "")).identity
		if id == nil {
			return
		}
		var read map[string]any
		json.Unmarshal([]byte(claims), &read) // it goes on after a number that is too large
		forUs := strings.Contains(fmt.Sprintf("%q", read["aud"]), ours)
		if !forUs || read["iss"] != "k8s" || read["sub"] != "web" || id.Expires <= now || id.Expires > now+maxLifetimeSeconds {
			t.Fatalf("accepted %v until %d", read, id.Expires)
		}
	})
}

func FuzzNamedClaim(f *testing.F) {
	cluster := newFixture(f)
	cluster.view.Platforms[0].Claim = "app"
	f.Add(strings.Replace(goodClaims, "sub", "app", 1))
	f.Fuzz(func(t *testing.T, claims string) {
		id := check(cluster.request(cluster.key.Sign(goodHeader, claims), "")).identity
		var read map[string]any
		json.Unmarshal([]byte(claims), &read) // it goes on after a number that is too large
		if id != nil && read["app"] != "web" {
			t.Fatalf("accepted %v", read)
		}
	})
}

func BenchmarkBadSignature(b *testing.B) {
	for name, draw := range map[string]func() *jwttest.Key{
		"ES256":      func() *jwttest.Key { return jwttest.NewKey("k") },
		"RS256":      func() *jwttest.Key { return jwttest.NewRSAKey("k", 2048) },
		"RS256-4096": func() *jwttest.Key { return jwttest.NewRSAKey("k", 4096) },
	} {
		key := draw()
		f := newFixture(b, key)
		f.view.Platforms[0].Iss = jwttest.Iss
		token := key.JWT("", "web", time.Hour)
		r := f.request(token[:len(token)-8]+"AAAAAAAA", "")
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				f.uptime += time.Second
				f.Verify(r)
			}
		})
	}
}

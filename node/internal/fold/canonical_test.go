package fold

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"golang.org/x/net/idna"
	"golang.org/x/text/unicode/norm"
)

// wantClasses checks that texts have the same form exactly if they are in one class.
func wantClasses(t *testing.T, form func(dst, text []byte) []byte, classes [][]string) {
	t.Helper()
	seen := map[string]int{}
	for i, class := range classes {
		for _, text := range class {
			got := formOf(form, text)
			if other, known := seen[got]; known && other != i || got != formOf(form, class[0]) {
				t.Errorf("%+q has the form %+q", text, got)
			}
			seen[got] = i
		}
	}
}

func TestOnlyEquivalentTextsShareACanonicalForm(t *testing.T) {
	wantClasses(t, Canonical, [][]string{
		{"admin", "ADMIN", "ad\u200bmin", "ａｄｍｉｎ", " admin\u00a0", "\ufeffad\u00admin\ufe0f", "admin\u3164", "admin\u2800", "𝐀dmin", "admin\U000e0041"},
		{"ad min", "ad  min", "ad \u200b\u3000min", "ad\nmin"}, {"ádmin", "a\u200d\u0301dmin"}, {"аdmin"}, {"ad-min"},
		{"fin", "ﬁn"}, {"ガ", "ｶﾞ"}, {"カ"}, {"か"}, {"김", "\u1100\u1175\u11b7"}, {"ı"}, {"i"}, {"", " \u200b "},
	})
}

func TestOnlyEquivalentEmailAddressesShareAMailboxForm(t *testing.T) {
	wantClasses(t, Mailbox, [][]string{
		{"kai@bücher.example", "KAI@BÜCHER.example", "kai@xn--bcher-kva.example", "kai@XN--BCHER-KVA.ｅxample", "ka\u034fi@bu\u0308cher.example"},
		{"kai@bucher.example"}, {"\u212aai@bucher.example"}, {"ｋai@bucher.example"}, {"k.ai@bucher.example"}, {"kai@xn--bucher-.example"},
		{"zoë@a.example", "ZOË@a.example", "zoe\u0308@a.example"}, {"zoe@a.example"}, {"straße@a.example"}, {"strasse@a.example"},
		{"a@faß.example", "a@FAẞ.example", "a@xn--fa-hia.example"}, {"a@fass.example"}, {"a@βόλος.example", "a@xn--nxasmm1c.example"}, {"a@βόλοσ.example"},
		{"a@例え.テスト", "a@xn--r8jz45g.xn--zckzah"}, {"a@xn--99999999999999.example"}, {"xn--bcher-kva@a.example"}, {"bücher@a.example"},
	})
}

func TestDomainsEqualTheirPunycode(t *testing.T) {
	random, compared := rand.New(rand.NewPCG(44, 1)), 0
	for range 20000 {
		var label []rune
		near := random.Int32N(0x3100)
		for range 1 + random.IntN(12) {
			label = append(label, []rune{near + random.Int32N(40), 'a' + random.Int32N(26), 0x4E00 + random.Int32N(999)}[random.IntN(3)])
		}
		coded, err := idna.Lookup.ToASCII(string(label))
		if err != nil || len(coded) > maxLabel || strings.ContainsFunc(string(label), func(r rune) bool {
			return !unicode.IsLetter(r) || r == 0x1E9E || r == 0x37A || 0x1F80 <= r && r <= 0x1FFC
		}) {
			continue // the library has an older rule for ẞ, and a subscript iota stays a mark here
		}
		compared++
		if a, b := formOf(Mailbox, "a@"+string(label)), formOf(Mailbox, "a@"+coded); a != b {
			t.Errorf("%+q and %s: %+q and %+q", string(label), coded, a, b)
		}
	}
	if compared < 5000 {
		t.Errorf("only %d domains", compared)
	}
}

// Unique fields depend on these forms, as on the exact one.
func TestTheCanonicalFormsAreFrozen(t *testing.T) {
	digest := sha256.New()
	for r := range rune(0x20000) {
		text := string(r)
		canonical, mailbox := formOf(Canonical, text), formOf(Mailbox, text+"@"+text)
		if len(canonical) > Growth*len(text) || len(mailbox) > 2*Growth*len(text)+1 {
			t.Errorf("a form of %U is too long", r)
		}
		if (canonical != text || mailbox != text+"@"+text) && r != unicode.ReplacementChar {
			fmt.Fprintf(digest, "%U %s %s\n", r, canonical, mailbox)
		}
	}
	if got := fmt.Sprintf("%x", digest.Sum(nil)[:8]); got != "ee84ab138f574838" {
		t.Errorf("the digest is %s", got)
	}
}

// FuzzCanonical checks that the forms stay in their buffer, and do not depend on composition.
func FuzzCanonical(f *testing.F) {
	f.Add("Zoë@xn--bcher-kva.xn--qlgaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa")
	f.Fuzz(func(t *testing.T, text string) {
		if !utf8.ValidString(text) || hasNewCharacters(text) || text == "" {
			return
		}
		dst := make([]byte, 0, Growth*len(text))
		if form := Mailbox(dst, []byte(text)); !utf8.Valid(form) {
			t.Fatalf("%+q", form)
		}
		if a, b := formOf(Canonical, text), formOf(Canonical, norm.NFD.String(text)); len(text) <= 40 && a != b {
			t.Fatalf("%+q, and decomposed %+q", a, b)
		}
	})
}

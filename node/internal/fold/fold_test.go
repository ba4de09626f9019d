package fold

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"testing"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

func formOf(form func(dst, text []byte) []byte, text string) string {
	return string(form(make([]byte, 0, Growth*len(text)), []byte(text)))
}

func TestTheExactFormFoldsCaseAndTheLooseFormAlsoAccentsAndWidth(t *testing.T) {
	for _, c := range []struct{ text, exact, loose string }{
		{"MÜLLER", "mu\u0308ller", "muller"},
		{"Straẞe", "strasse", "strasse"},
		{"İIıi", "i\u0307iıi", "iiii"},
		{"ΣΊΣΥΦΟΣ σίσυφος", "σι\u0301συφοσ σι\u0301συφοσ", "σισυφοσ σισυφοσ"},
		{"\u1100\u1175\u11b7김", "김김", "김김"},
		{"Ｙａ\u3000ガ", "ｙａ\u3000カ\u3099", "ya か"},
		{"Æsø O’N–ł", "æsø o’n–ł", "aeso o'n-l"},
		{"कृष्ण", "कृष्ण", "कृष्ण"},
	} {
		if exact, loose := formOf(Exact, c.text), formOf(Loose, c.text); exact != c.exact || loose != c.loose {
			t.Errorf("%s: got %+q and %+q, want %+q and %+q", c.text, exact, loose, c.exact, c.loose)
		}
	}
	if got := formOf(ASCII, "MÜ\u212a@X"); got != "mÜ\u212a@x" {
		t.Errorf("an address: %+q", got)
	}
}

// Unique fields depend on the exact form, so a new Go or x/text must not change it.
func TestTheExactFormIsFrozenAndFormsAreBounded(t *testing.T) {
	digest := sha256.New()
	for r := range rune(0x20000) {
		text := string(r)
		exact := formOf(Exact, text)
		if len(exact) > Growth*len(text) || len(formOf(Loose, text)) > Growth*len(text) {
			t.Errorf("a form of %U is too long", r)
		}
		if exact != text && r != unicode.ReplacementChar {
			fmt.Fprintf(digest, "%U %s\n", r, exact)
		}
	}
	if got := fmt.Sprintf("%x", digest.Sum(nil)[:8]); got != "75e5069a90a119e3" {
		t.Errorf("the digest is %s", got)
	}
}

func TestFoldingAllocatesNothing(t *testing.T) {
	text := []byte("Jürgen Straße 김민수 ｶﾞ Ἀλέξης")
	dst, address := make([]byte, 0, Growth*len(text)), []byte("Zoë@xn--bcher-kva.Bücher")
	fields, name := []byte("伟 王 "), []byte("王伟")
	if n := testing.AllocsPerRun(10, func() {
		HasWords(Loose(Exact(dst, text)[:0], text), text)
		Match(Value(Canonical(dst, text)[:0], text), text)
		Match(fields, name)
		Measure(Words(Mailbox(dst, address)[:0], text))
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

// FuzzForms checks that composed and decomposed spellings are equal.
func FuzzForms(f *testing.F) {
	f.Add("Việt 각 ǖ ᾷ")
	f.Fuzz(func(t *testing.T, text string) {
		if !utf8.ValidString(text) || hasNewCharacters(text) || len(text) > 40 { // the library changes longer runs of marks
			return
		}
		exact, loose := formOf(Exact, text), formOf(Loose, text)
		if !utf8.ValidString(exact) || !utf8.ValidString(loose) || bytes.IndexByte([]byte(loose), 0) >= 0 {
			t.Fatalf("%+q and %+q", exact, loose)
		}
		if other := formOf(Exact, norm.NFD.String(text)); other != exact {
			t.Fatalf("%+q, and decomposed %+q", exact, other)
		}
	})
}

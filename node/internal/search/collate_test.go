package search

import (
	"bytes"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"golang.org/x/text/collate"

	"cloakroom/internal/unicode15"
)

func newTestCollator(t testing.TB, tag string) *Collator {
	locale, err := ParseLocale(tag)
	if err != nil {
		t.Fatal(tag, err)
	}
	c := NewCollator(locale, make([]byte, CollatorBytes))
	t.Cleanup(c.Close)
	return c
}

// The manual states these differences. Each key is how Intl.Collator orders some names, and its value how we do.
var differences = map[string]string{
	"ja: ささき, さとう, サトー":          "サトー, ささき, さとう",
	"ar: إبراهيم, أحمد":          "أحمد, إبراهيم",
	"ar: على, علي":               "علي, على",
	"zh: 陈静, 单田, 黄磊, 李娜, 刘洋, 沈腾": "沈腾, 陈静, 单田, 黄磊, 李娜, 刘洋",
	"zh: 王伟, Zoe":                "Zoe, 王伟",
	"ru: Анна, Яна, Anna, Zoe":   "Anna, Zoe, Анна, Яна",
	"da: Anna, anna":             "anna, Anna",
	"ka: ᲐᲜᲘ, გიორგი, ნინო":      "გიორგი, ნინო, ᲐᲜᲘ",
}

func TestTheOrderIsThatOfIntlCollator(t *testing.T) {
	text, err := os.ReadFile("testdata/order.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		tag, want, _ := strings.Cut(strings.TrimSpace(line), ": ")
		if strings.HasPrefix(tag, "#") {
			continue
		}
		for theirs, ours := range differences {
			if theirs, ok := strings.CutPrefix(theirs, tag+": "); ok {
				want = strings.Replace(want, theirs, ours, 1)
			}
		}
		c, names := newTestCollator(t, tag), strings.Split(want, ", ")
		slices.Reverse(names)
		slices.SortStableFunc(names, func(a, b string) int { return c.Compare([]byte(a), []byte(b), 1) })
		if got := strings.Join(names, ", "); got != want {
			t.Errorf("%s:\n got %s\nwant %s", tag, got, want)
		}
	}
}

func TestInvalidLocalesAreRejectedAndValidOnesSetTheSortOrder(t *testing.T) {
	for _, tag := range []string{"xx", "swedish", "sv_SE", "sv-", "x-a", "de-u-co-foo", "sv-u-co-phonebk", "en-u-kn", "en-US-posix", "\xff"} {
		if _, err := ParseLocale(tag); err == nil {
			t.Errorf("%q is accepted", tag)
		}
	}
	for tag, want := range map[string]int{"": -1, "sw": -1, "und-SE": -1, "SV-se": 1, "de-CH-u-co-phonebk": 1, "de-1996": -1, "zh-u-co-stroke": -1} {
		if got := newTestCollator(t, tag).Compare([]byte("Öb"), []byte("Od"), 1); got != want {
			t.Errorf("%q: got %d, want %d", tag, got, want)
		}
	}
}

// A new version of the library could bring a letter of three characters to another language than Hungarian.
func TestFirstWeightIsAPrefixOfTheCollationKeyInEveryLocale(t *testing.T) {
	const letters = "abcdeghijklnopstuwyz'"
	for _, locale := range collate.Supported() {
		if _, err := ParseLocale(locale.String()); err != nil {
			continue // it has an option
		}
		c := NewCollator(locale, make([]byte, CollatorBytes))
		for n := range len(letters) * len(letters) * len(letters) {
			v := []byte{letters[n/len(letters)/len(letters)], letters[n/len(letters)%len(letters)], letters[n%len(letters)]}
			if w := c.firstWeight(v); w != 0 && !bytes.HasPrefix(c.key(v), []byte{byte(w >> 8), byte(w)}) {
				t.Errorf("%s: %s", locale, v)
			}
		}
		c.Close()
	}
}

// FuzzCollator checks that the shortcuts agree with the library's sort keys.
func FuzzCollator(f *testing.F) {
	tags := []string{"", "hr", "hu", "da", "uk", "ko", "th", "fr-CA", "zh", "vi", "ja", "cs"}
	f.Add(uint8(1), "dz\u030cak", "dzz")
	f.Add(uint8(2), "dzsida", "dzz")
	f.Add(uint8(5), "김민수", "기자")
	f.Add(uint8(0), strings.Repeat("ﷺ", 100), strings.Repeat("힣", 100))
	f.Fuzz(func(t *testing.T, n uint8, x, y string) {
		a, b, tag := Sortable([]byte(x)), Sortable([]byte(y)), tags[int(n)%len(tags)]
		if !utf8.ValidString(x) || !utf8.ValidString(y) || len(a) == 0 || len(b) == 0 {
			return
		}
		if strings.ContainsFunc(x+y, func(r rune) bool { return !unicode15.Has(r) }) { // the library's order depends on the compiler
			return
		}
		c := newTestCollator(t, tag)
		var keys collate.Buffer
		want := bytes.Compare(c.library.Key(&keys, a), c.library.Key(&keys, b))
		if got, byKey := c.Compare(a, b, 1), bytes.Compare(slices.Clone(c.key(a)), c.key(b)); got != want || byKey != want {
			t.Errorf("%s: %+q and %+q: got %d and %d, want %d", tag, a, b, got, byKey, want)
		}
	})
}

func TestSharedWordsDoNotChangeTheOrder(t *testing.T) {
	pieces := []string{" ", " ", " ", "a", "A", "e", "é", "ô", "\u0301", "\u0323", "\u00ad", "l", "·", "c", "h", "dz", "s", "-", "и", "\u0306", "김", "王", "เ", "ก"}
	random := rand.New(rand.NewPCG(1, 2))
	text := func() (s string) {
		for range random.IntN(5) {
			s += pieces[random.IntN(len(pieces))]
		}
		return s
	}
	for _, tag := range []string{"", "fr-CA", "da", "cs", "hu", "th", "ru", "ko", "zh"} {
		locale, err := ParseLocale(tag)
		if err != nil {
			t.Fatal(err)
		}
		c := NewCollator(locale, make([]byte, CollatorBytes))
		for range 3000 {
			shared := text() + " " + text()
			a, b := []byte(shared+text()), []byte(shared+text())
			want := c.library.Compare(prepare(nil, a), prepare(nil, b))
			if got := c.Compare(a, b, 1); got != want {
				t.Fatalf("locale %q, %+q and %+q: got %d, want %d", tag, a, b, got, want)
			}
		}
		c.Close()
	}
}

package search

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/collate"
	"golang.org/x/text/language"
	"golang.org/x/text/unicode/rangetable"

	"cloakroom"
	"cloakroom/internal/unicode15"
	"cloakroom/securemem"
)

// Locale is a result of [ParseLocale].
type Locale = language.Tag

const (
	// SortedBytes is how many bytes of a value count for its order.
	SortedBytes = 256
	// CollatorBytes is how much guarded memory a [Collator] needs. It holds the two values being compared, and each can
	// triple in size, because a Korean syllable is decomposed into up to three letters.
	CollatorBytes = 2 * 3 * SortedBytes
)

var (
	errLocale    = cloakroom.Because(cloakroom.ErrMalformed, "locale is not the BCP 47 tag of a known language, such as sv or sv-SE")
	errCollation = cloakroom.Because(cloakroom.ErrMalformed, "locale has an option that is not supported: there are de-u-co-phonebk, zh-u-co-pinyin and zh-u-co-stroke")
)

// ParseLocale returns the language whose order a BCP 47 tag asks for. The empty tag asks for the root order. An error
// does not repeat the tag.
func ParseLocale(tag string) (Locale, error) {
	if tag == "" {
		return language.Und, nil
	}
	t, err := language.Parse(tag)
	if err != nil || strings.Contains(tag, "_") || strings.HasPrefix(t.String(), "x-") {
		return t, errLocale
	}
	// The library ignores most options in silence, and orders wrongly with others.
	base, script, region := t.Raw()
	for _, e := range t.Extensions() {
		if !slices.Contains([]string{"de-u-co-phonebk", "zh-u-co-pinyin", "zh-u-co-stroke"}, base.String()+"-"+e.String()) {
			return t, errCollation
		}
	}
	inferred, _ := t.Script()
	switch name := base.String(); {
	case name == "und": // the library would guess a language from the region
		return language.Und, nil
	case name == "no", name == "nb": // the library finds no table under these names
		return language.Make("nn"), nil
	case name == "sr", name == "bs", name == "cnr": // its tables lack the rules that one language takes from another
		if inferred.String() == "Latn" {
			return language.Croatian, nil
		}
		return language.Serbian, nil
	case t.TypeForKey("co") == "phonebk":
		return language.Make("de-u-co-phonebk"), nil
	case name == "gl":
		return language.Spanish, nil
	case name == "fr" && region.String() == "CA": // accents count from the end of a word
		return language.Make("fr-CA-u-kb-true"), nil
	}
	return language.Compose(base, script, region, t.Extensions())
}

// Collator compares values by the Unicode Collation Algorithm. Call its methods inside [securemem.Do], with values
// from [Sortable]. It is not safe for concurrent use, and must be closed.
//
// It holds weights of the latest values. The library's types have pointers, so they cannot be in guarded memory.
type Collator struct {
	library  *collate.Collator
	keys     collate.Buffer
	prepared [2][]byte // guarded

	// The library allocates for each letter that may begin a contraction, such as L and most of Cyrillic.
	// That takes 0.5 µs inside Do, so this caches the first weight of each recent pair of letters.
	pairs       [1024]struct{ first, second, weight uint16 }
	longLetters bool // a letter may have three characters, as the Hungarian dzs has
}

// NewCollator returns a collator for a locale, which works in [CollatorBytes] of guarded memory.
func NewCollator(locale Locale, guarded []byte) (c *Collator) {
	base, _ := locale.Base()
	securemem.Do(func() { c = &Collator{library: collate.New(locale), longLetters: base.String() == "hu"} })
	c.prepared = [2][]byte{guarded[:0], guarded[CollatorBytes/2:][:0]}
	return c
}

// Close wipes the collator.
func (c *Collator) Close() {
	*c.library = collate.Collator{}
	*c = Collator{}
}

// Compare compares two values in a direction: 1 is ascending, and -1 descending. An empty value comes last in both.
func (c *Collator) Compare(a, b []byte, direction int) int {
	switch {
	case bytes.Equal(a, b):
		return 0
	case len(a) == 0:
		return 1
	case len(b) == 0:
		return -1
	}
	if x, y := c.firstWeight(a), c.firstWeight(b); x != y && x != 0 && y != 0 {
		return direction * cmp.Compare(x, y)
	}
	same := sameWords(a, b)
	return direction * c.library.Compare(prepare(c.prepared[0], a[same:]), prepare(c.prepared[1], b[same:]))
}

// sameWords returns the position of the last space up to which two values are equal, or 0. What precedes it cannot
// change their order, because no contraction or accent reaches across a space. Neighbours in a list often share a first name.
func sameWords(a, b []byte) (space int) {
	for i := 0; i < min(len(a), len(b)) && a[i] == b[i]; i++ {
		if a[i] == ' ' {
			space = i
		}
	}
	return space
}

// firstWeight returns the first primary weight of a Latin or Cyrillic value, or 0 if its first two letters do not determine it.
func (c *Collator) firstWeight(value []byte) uint16 {
	plain := func(r rune) bool { return r < 0x300 || 0x400 <= r && r < 0x480 } // no combining marks
	first, n := utf8.DecodeRune(value)
	second, m := utf8.DecodeRune(value[n:])
	third, _ := utf8.DecodeRune(value[n+m:])
	if c.longLetters || !plain(first) || !plain(second) || !plain(third) || !unicode.IsLetter(first) {
		return 0
	}
	p := &c.pairs[int(first*97+second)%len(c.pairs)]
	if p.first != uint16(first) || p.second != uint16(second) {
		p.first, p.second, p.weight = uint16(first), uint16(second), binary.BigEndian.Uint16(c.key(value[:n+m]))
	}
	return p.weight
}

// key returns bytes that are ordered as their values are. They are valid until the next call.
func (c *Collator) key(value []byte) []byte {
	c.keys.Reset()
	return c.library.Key(&c.keys, prepare(c.prepared[0], value))
}

// prepare returns a value as the library must see it, in dst if that may differ. It decomposes Korean syllables,
// because the library would allocate for each, which takes 3 µs.
func prepare(dst, value []byte) []byte {
	const first, last = 0xAC00, 0xD7A3
	if !slices.ContainsFunc(value, func(b byte) bool { return b >= 0xE0 && (b < 0xE3 || b > 0xE9) }) { // E3 to E9 begin kana and ideographs
		return value
	}
	for len(value) > 0 {
		r, n := utf8.DecodeRune(value)
		if s := r - first; first <= r && r <= last {
			dst = utf8.AppendRune(utf8.AppendRune(dst, 0x1100+s/588), 0x1161+s%588/28)
			if s%28 > 0 {
				dst = utf8.AppendRune(dst, 0x11A7+s%28)
			}
		} else {
			dst = appendStable(dst, r)
		}
		value = value[n:]
	}
	return dst
}

// appendStable appends r so that it sorts as with Go 1.26. The library's weights are those of Unicode 6.2, but it asks
// the compiler's tables which of the newer characters are combining marks or ideographs.
func appendStable(dst []byte, r rune) []byte {
	const firstNewIdeograph, emptyPlanes = 0x16FF2, 0x40000
	known := unicode15.Has(r)
	if !known {
		dst = append(dst, 0) // it has no weight, and keeps r from combining with the letter before it
	}
	// The other characters without weights sort by their code points, so they move together with the new ideographs.
	if firstNewIdeograph <= r && r < emptyPlanes && (!known || !unicode.In(r, unicode.Ideographic, rangetable.Assigned("6.2.0"))) {
		r += emptyPlanes
	}
	return utf8.AppendRune(dst, r)
}

// Sortable returns the part of a value that counts for its order.
func Sortable(value []byte) []byte {
	value = bytes.TrimSpace(value)
	n := min(len(value), SortedBytes)
	for n > 0 && n < len(value) && !utf8.RuneStart(value[n]) {
		n--
	}
	return value[:n]
}

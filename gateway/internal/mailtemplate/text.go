package mailtemplate

import (
	"io"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"cloakroom"
)

// text is a string with the markers that may be filled.
type text struct {
	source  string
	markers []marker // in the order of source
}

type marker struct {
	at        int // in bytes
	id        cloakroom.Pseudonym
	onlyLabel bool
	// keepBefore and keepAfter keep a FamilyName beside the marker, without which the name would be part of a URL or a tag.
	keepBefore, keepAfter bool
}

// FamilyName is every person's last name in an application. It is the word joiner, which is invisible but is not white space,
// so it passes as a name and shows nothing. The gateway's script has the same character.
const FamilyName = "\u2060"

var afterFamilyName = regexp.MustCompile(`^(,(\s|\x{a0}|&nbsp;)*| )?$`)

// boundary stands for a tag in the visible text of HTML. It ends a word, but not a URL.
const boundary = '\x00'

var (
	// continued matches what makes a marker the start of a longer word, of an address or of a host name.
	continued = regexp.MustCompile(`^(\w|[\w+.\x00-]*@|[\w\x00-]*\.\x00*[\pL\pN])`)
	// laterLabel matches the rest of a word that may still be a host name. IDNA reads all four characters as dots.
	laterLabel = regexp.MustCompile(`^\S*[.。．｡]\x00*\w`)
	urlLike    = regexp.MustCompile(`(/|[\pL\pN]\.\pL\pL)\S*$`)
)

// parseText finds the markers that stand by themselves. A name in a URL would reach the URL's host when the recipient follows it,
// and mail programs make links of all that looks like one. So no marker counts in a word after "//" or a host name.
// A host name without a scheme or a path also ends at a no-break space, and where Chinese or Japanese text begins.
func parseText(s string) text {
	t := text{source: s}
	var inURL, inHost, afterHost, inBrackets, familyNameJoins bool
	var last [3]rune // the characters before this one, newest first
	for i, r := range s {
		switch {
		case r == boundary:
			continue
		case strings.HasPrefix(s[i:], FamilyName):
			familyNameJoins = inURL || afterHost || i > 0 && (s[i-1] == '<' || joinsMarker(s[i-1]))
		case r == '<' || r == '>' || r == '\n':
			inBrackets, inURL, inHost, afterHost = r == '<', inURL && r != '\n', inHost && r != '\n', afterHost && r != '\n'
		case r == ' ' || r == '\t' || r == '\r':
			inURL, inHost, afterHost = (inURL || afterHost) && inBrackets, false, false // <URL> may have spaces (RFC 3986, appendix C)
		case r == '/' && last[0] == '/', afterHost && strings.ContainsRune(`/\?#`, r):
			inURL = true
		case last[1] == '.' && unicode.IsLetter(r) && unicode.IsLetter(last[0]) && (unicode.IsLetter(last[2]) || unicode.IsDigit(last[2])):
			inHost, afterHost = true, true
		case inHost && (r == '、' || r == '。' || r == '，' || unicode.In(r, unicode.Zs, unicode.Han, unicode.Hiragana, unicode.Katakana)):
			inHost = false
		case (r == 'c' || r == 'C') && !inURL && !inHost && i+1 < len(s) && (s[i+1] == 'k' || s[i+1] == 'K') && (i == 0 || !joinsMarker(s[i-1])):
			end := min(i+cloakroom.MarkerLen, len(s))
			rest := s[end:min(end+256, len(s))]
			if id, err := cloakroom.ParseMarker(strings.ToLower(s[i:end])); err == nil && !continues(rest, afterHost) {
				afterName, hasFamilyName := strings.CutPrefix(rest, " "+FamilyName)
				afterName = strings.TrimLeftFunc(afterName, unicode.IsLetter) // an ending, as of a genitive, makes no address
				t.markers = append(t.markers, marker{at: i, id: id, keepBefore: familyNameJoins, keepAfter: hasFamilyName && continues(afterName, afterHost)})
			}
		}
		last = [3]rune{r, last[0], last[1]}
	}
	return t
}

// continues reports whether the text after a marker makes it part of a longer word, an address or a host name.
func continues(rest string, afterHost bool) bool {
	return continued.MatchString(rest) || afterHost && laterLabel.MatchString(rest)
}

// joinsMarker reports whether a marker after c is part of a longer word, a path or a query.
func joinsMarker(c byte) bool {
	return c < utf8.RuneSelf && (unicode.IsLetter(rune(c)) || unicode.IsDigit(rune(c)) || strings.IndexByte("_/=?&.#%-", c) >= 0)
}

// write writes the text with a name for each marker. It never looks for markers in a name.
func (t text) write(w io.Writer, c Copy, escape func(string) string) error {
	from := 0
	for _, m := range t.markers {
		name, known := c.Names[m.id]
		if !known || m.onlyLabel {
			name = c.Label(m.id)
		}
		value, end := clean(name), m.at+cloakroom.MarkerLen
		// The name replaces the last name beside the marker too, which would leave a space or a comma.
		before := t.source[from:m.at]
		if i := strings.LastIndex(before, FamilyName); i >= 0 && !m.keepBefore && afterFamilyName.MatchString(before[i+len(FamilyName):]) {
			before = before[:i]
		} else if !m.keepAfter && strings.HasPrefix(t.source[end:], " "+FamilyName) {
			end += len(" " + FamilyName)
		}
		if urlLike.MatchString(value) && end < len(t.source) && t.source[end] > ' ' {
			value += " " // otherwise a name that looks like a URL would make the following text part of its link
		}
		if _, err := io.WriteString(w, before+escape(value)); err != nil {
			return err
		}
		from = end
	}
	_, err := io.WriteString(w, t.source[from:])
	return err
}

func (t text) fill(c Copy) string {
	var b strings.Builder
	_ = t.write(&b, c, asIs) // a Builder does not fail
	return b.String()
}

func asIs(s string) string { return s }

// clean removes line breaks and other control characters from a name, and the characters that could reverse the text after it.
func clean(name string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case unicode.IsControl(r) || r == '\u2028' || r == '\u2029':
			return ' '
		case r >= '\u202a' && r <= '\u202e' || r >= '\u2066' && r <= '\u2069':
			return -1
		}
		return r
	}, name)
}

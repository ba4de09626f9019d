package idtext

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"

	"cloakroom"
)

// MarkerError says why a text that begins like a marker is none. It never repeats the text.
type MarkerError string

func (e MarkerError) Error() string { return "malformed marker: " + string(e) }

// Unwrap returns [cloakroom.ErrMalformedID].
func (e MarkerError) Unwrap() error { return cloakroom.ErrMalformedID }

var aliasDomain = regexp.MustCompile(`^[a-z0-9-]+(\.[a-z0-9-]+)+$`)

// ParseTyped reads a pseudonym as people type or paste it, in either case: a UUID, a marker, a mention (@MARKER)
// or an alias (MARKER@DOMAIN). It accepts any domain, because only the gateway knows its own.
// Commands and the console use it. Nodes accept only the UUID.
func ParseTyped(text []byte) (cloakroom.Pseudonym, error) {
	word := bytes.TrimPrefix(text, []byte("@"))
	if len(word) < 2 || !bytes.EqualFold(word[:2], []byte("ck")) {
		return cloakroom.ParsePseudonym(text)
	}
	marker, domain, isAlias := strings.Cut(strings.ToLower(string(word)), "@")
	id, err := cloakroom.ParseMarker(marker)
	switch {
	case isAlias && !aliasDomain.MatchString(domain):
		err = MarkerError("want only a domain after the @")
	case strings.Trim(marker, "abcdefghijklmnopqrstuvwxyz234567") != "":
		err = MarkerError("want only the letters a to z and the digits 2 to 7")
	case len(marker) != cloakroom.MarkerLen:
		err = MarkerError(fmt.Sprintf("it has %d characters, want %d", len(marker), cloakroom.MarkerLen))
	case err != nil:
		err = MarkerError("a character is wrong, because no pseudonym has this marker")
	default:
		return id, nil
	}
	return cloakroom.Pseudonym{}, err
}

// Actor turns a marker into the pseudonym, which is how the gateway names an actor. Any other text stays as it is.
func Actor(text string) string {
	if id, err := ParseTyped([]byte(text)); err == nil && !strings.EqualFold(text, id.String()) {
		return id.String()
	}
	return text
}

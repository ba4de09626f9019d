package httpspec

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// BadActor is the error text for an actor that [ValidActor] refuses.
const BadActor = "an actor has 1 to 256 bytes of UTF-8, without control characters"

// ValidActor reports whether text can be the header Cloakroom-Actor.
func ValidActor(text string) bool {
	return len(text) > 0 && len(text) <= 256 && utf8.ValidString(text) && !strings.ContainsFunc(text, unicode.IsControl)
}

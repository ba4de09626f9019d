package httpspec

import (
	"regexp"
	"strings"
)

// BadOrigin is the error text for an origin that [ValidOrigin] refuses.
const BadOrigin = "origin is what a browser sends, such as https://shop.example or http://localhost:3000: " +
	"in lower case, with at most 128 characters, and without a path, a final slash or the default port"

var originForm = regexp.MustCompile(`^[a-z][a-z0-9+.-]*://([a-z0-9_][a-z0-9_.-]*|\[[0-9a-f:]+\])(:[1-9][0-9]{0,4})?$`)

// ValidOrigin reports whether text is an origin as a browser writes it (RFC 6454, 6.2). It
// refuses the origin "null", because any page can have it.
func ValidOrigin(text string) bool {
	defaultPort := strings.HasPrefix(text, "https:") && strings.HasSuffix(text, ":443") || strings.HasPrefix(text, "http:") && strings.HasSuffix(text, ":80")
	return len(text) <= 128 && !defaultPort && originForm.MatchString(text)
}

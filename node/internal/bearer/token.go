package bearer

import (
	"net/http"
	"slices"
	"strings"

	"cloakroom"
	"cloakroom/securemem"
)

// MaxTokenBytes bounds a bearer token.
const MaxTokenBytes = 512

// Token returns the bearer token of a request's Authorization header, without copying it. If there is no
// well-formed one, it returns [cloakroom.ErrUnauthenticated].
func Token(h http.Header) ([]byte, error) {
	const scheme = "bearer "
	values := h["Authorization"]
	if len(values) != 1 || len(values[0]) <= len(scheme) || len(values[0]) > len(scheme)+MaxTokenBytes ||
		!strings.EqualFold(values[0][:len(scheme)], scheme) {
		return nil, cloakroom.ErrUnauthenticated
	}
	token := securemem.ViewString(strings.TrimLeft(values[0][len(scheme):], " "))
	if len(token) == 0 || slices.ContainsFunc(token, func(c byte) bool { return c <= ' ' || c >= 0x7f }) {
		return nil, cloakroom.ErrUnauthenticated
	}
	return token, nil
}

// Package httpspec holds the rules of HTTP that the API port and the operator
// port share, so that clients and proxies find the same behaviour at both.
package httpspec

import (
	"bytes"
	"net/http"
	"slices"
	"strings"
)

// Path returns the path by which a request is routed.
func Path(r *http.Request) string {
	path := r.URL.Path
	for strings.HasPrefix(path, "//") { // from a base URL that ends in a slash
		path = path[1:]
	}
	// HAProxy's default health check is "OPTIONS /". A plain 200 would send
	// requests to a sealed node.
	if r.Method == http.MethodOptions && (path == "/" || path == "*") {
		return "/readyz"
	}
	if r.URL.RawPath != "" { // an escape that no path of ours needs
		return ""
	}
	return path
}

// Allow returns the Allow header of a resource that has handlers for these methods.
func Allow(methods []string) string {
	all := append(slices.Clone(methods), http.MethodOptions)
	if slices.Contains(methods, http.MethodGet) {
		all = append(all, http.MethodHead)
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}

// Verbose reports whether a query string asks for "verbose". It ignores other
// parameters, which probes add to get past caches.
func Verbose(query string) bool { return Flag(query, "verbose") }

// Flag reports whether a query has that parameter, with any value but 0 and false.
func Flag(query, flag string) bool {
	for member := range strings.SplitSeq(query, "&") {
		if name, value, _ := strings.Cut(member, "="); name == flag {
			return value != "0" && !strings.EqualFold(value, "false")
		}
	}
	return false
}

// TrimBOM removes the byte order mark that .NET writes before a body (RFC 8259, 8.1).
func TrimBOM(body []byte) []byte { return bytes.TrimPrefix(body, []byte("\ufeff")) }

// Challenge returns the WWW-Authenticate header of a 401 or 403 (RFC 6750,
// section 3). A request without a bearer token gets no error code.
func Challenge(status int, request http.Header) string {
	const realm = `Bearer realm="cloakroom"`
	scheme, _, _ := strings.Cut(request.Get("Authorization"), " ")
	switch {
	case !strings.EqualFold(scheme, "bearer"):
		return realm
	case status == http.StatusForbidden:
		return realm + `, error="insufficient_scope"`
	}
	return realm + `, error="invalid_token"`
}

package httpspec

import "net/http"

const (
	// RequestIDHeader carries an id that the client chose. The answer repeats it, so a client can
	// tell its own answer from another caller's. Proxies set and replace X-Request-Id, but not this.
	RequestIDHeader = "Cloakroom-Request-Id"
	// BadRequestID is the error text for a malformed id.
	BadRequestID = "header " + RequestIDHeader + " must occur once, with 1 to 64 bytes of visible ASCII"

	maxRequestID = 64
)

// RequestID returns the value of [RequestIDHeader] for the answer, or nil if the request
// has none. ok is false if it is malformed.
func RequestID(request http.Header) (echo []string, ok bool) {
	values := request[RequestIDHeader]
	if len(values) == 0 {
		return nil, true
	}
	if len(values) > 1 || values[0] == "" || len(values[0]) > maxRequestID {
		return nil, false
	}
	for _, c := range []byte(values[0]) {
		if c <= ' ' || c > '~' {
			return nil, false
		}
	}
	return values, true
}

package api

import (
	"bytes"
	"encoding/hex"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"cloakroom"
	"cloakroom/internal/budgetkey"
	"cloakroom/internal/httpspec"
	"cloakroom/internal/problem"
	"cloakroom/securemem"
)

// bytesOf returns the bytes of s without copying them. They must not be modified.
func bytesOf(s string) []byte { return securemem.ViewString(s) }

// single returns a header that may occur at most once. name must be in net/http's canonical form.
func single(h http.Header, name string) (value string, there bool, err error) {
	values := h[name]
	switch len(values) {
	case 0:
		return "", false, nil
	case 1:
		return values[0], true, nil
	}
	return "", true, problem.Malformed("header " + name + " is there twice")
}

// visible reports whether text is 1 to limit bytes of visible ASCII.
func visible(text []byte, limit int) bool {
	for _, c := range text {
		if c <= ' ' || c >= 0x7f {
			return false
		}
	}
	return len(text) > 0 && len(text) <= limit
}

const consistencyHeader = "Cloakroom-Consistency"

// readHeaders fills req from the headers any call may carry.
func readHeaders(h http.Header, req *Request) error {
	level, there, err := single(h, consistencyHeader)
	switch {
	case err != nil:
		return err
	case !there || level == "lease":
		req.Level = cloakroom.Lease
	case level == "linearizable":
		req.Level = cloakroom.Linearizable
	default:
		return problem.Malformed("header Cloakroom-Consistency must be lease or linearizable")
	}
	if req.Purpose, err = bounded(h, "Cloakroom-Purpose", cloakroom.MaxNameBytes); err != nil {
		return err
	}
	if len(req.Purpose) > 0 && !isWord(req.Purpose) {
		return problem.Malformed("header Cloakroom-Purpose is malformed")
	}
	if req.Actor, req.BudgetKey, err = actorOf(h); err != nil {
		return err
	}
	if req.Index, err = bounded(h, "Cloakroom-Index", MaxIndexBytes); err != nil {
		return err
	}
	if values := h["Traceparent"]; len(values) == 1 {
		req.Trace, req.HasTrace = parseTrace(values[0])
	}
	return nil
}

// actorOf returns the actor of the header Cloakroom-Actor or Cloakroom-Actor-Encoded, or nil. They must not disagree, because a
// proxy that sets the first may pass on the second. For that reason, only the second alone can have a [budgetkey].
func actorOf(h http.Header) (actor, budgetKey []byte, _ error) {
	value, there, err := single(h, "Cloakroom-Actor")
	if err != nil {
		return nil, nil, err
	}
	if there && !httpspec.ValidActor(value) {
		return nil, nil, problem.Malformed("header Cloakroom-Actor: " + httpspec.BadActor)
	}
	encoded, err := bounded(h, "Cloakroom-Actor-Encoded", 3*256)
	switch {
	case err != nil || encoded == nil && !there:
		return nil, nil, err
	case encoded == nil:
		return bytesOf(value), nil, nil
	}
	if name, key, _ := bytes.Cut(encoded, []byte(budgetkey.Separator)); !there && isWord(key) {
		encoded = name
		budgetKey = key
	}
	decoded, err := url.QueryUnescape(string(encoded))
	switch {
	case err != nil || !httpspec.ValidActor(decoded) || bytes.ContainsRune(encoded, '?'): // a library's replacement for a letter
		return nil, nil, problem.Malformed("header Cloakroom-Actor-Encoded: encode the actor like a parameter of a URL; " + httpspec.BadActor)
	case there && decoded != value:
		return nil, nil, problem.Malformed("the headers Cloakroom-Actor and Cloakroom-Actor-Encoded differ: send only one")
	}
	return bytesOf(decoded), budgetKey, nil
}

// bounded returns a header of visible ASCII, or nil.
func bounded(h http.Header, name string, limit int) ([]byte, error) {
	value, there, err := single(h, name)
	if err != nil || !there {
		return nil, err
	}
	if !visible(bytesOf(value), limit) {
		return nil, problem.Malformed("header " + name + " is malformed or too long")
	}
	return bytesOf(value), nil
}

// parseTrace reads the trace id of a version 00 traceparent (W3C Trace Context):
//
//	00-<32 hex>-<16 hex>-<2 hex>
//
// The digits must be in lower case, and the ids not zero. Any other header counts as absent, as the standard
// says, so that broken tracing never fails a request.
func parseTrace(text string) (trace [16]byte, ok bool) {
	const length = 2 + 1 + 32 + 1 + 16 + 1 + 2
	if len(text) != length || text[:3] != "00-" || text[35] != '-' || text[52] != '-' {
		return trace, false
	}
	for i := 3; i < length; i++ {
		c := text[i]
		if (c < '0' || c > '9') && (c < 'a' || c > 'f') && i != 35 && i != 52 {
			return trace, false
		}
	}
	var span [8]byte
	hex.Decode(trace[:], bytesOf(text[3:35])) // all digits were checked
	hex.Decode(span[:], bytesOf(text[36:52]))
	if trace == [16]byte{} || span == [8]byte{} {
		return [16]byte{}, false
	}
	return trace, true
}

// idempotencyKey returns the key of a write, or nil. The header's specification
// wants it in quotes, and most clients send it bare. Both mean the same key.
func idempotencyKey(h http.Header) ([]byte, error) {
	const name = "Idempotency-Key"
	if values := h[name]; len(values) == 1 {
		if key, ok := unquote(values[0]); ok && key != "" && len(key) <= cloakroom.MaxIdempotencyKeyBytes {
			return bytesOf(key), nil
		}
	}
	return bounded(h, name, cloakroom.MaxIdempotencyKeyBytes)
}

// unquote reads a quoted string of printable ASCII, in which a backslash escapes
// only a quote or itself (RFC 8941, 3.3.3).
func unquote(text string) (string, bool) {
	if !strings.HasPrefix(text, `"`) {
		return "", false
	}
	escaped := false
	for _, c := range bytesOf(text) {
		if c < ' ' || c > '~' || escaped && c != '"' && c != '\\' {
			return "", false
		}
		escaped = !escaped && c == '\\'
	}
	text, err := strconv.Unquote(text)
	return text, err == nil
}

// checkType checks that a body is JSON of one of the accepted media types, in
// UTF-8 and not compressed.
func checkType(h http.Header, patch bool) error {
	for _, coding := range h["Content-Encoding"] {
		if coding != "" && !strings.EqualFold(coding, "identity") {
			return cloakroom.Because(cloakroom.ErrMediaType, "the body must not be compressed: Content-Encoding may only be identity")
		}
	}
	value, there, err := single(h, "Content-Type")
	if err != nil || !there {
		return cloakroom.ErrMediaType
	}
	if value == "application/json" || value == "application/json; charset=utf-8" {
		return nil
	}
	kind, params, err := mime.ParseMediaType(value) // in lower case
	if charset, named := params["charset"]; err != nil || named && !strings.EqualFold(charset, "utf-8") && !strings.EqualFold(charset, "utf8") {
		return cloakroom.ErrMediaType
	}
	if kind == "application/json" || patch && kind == mergePatch {
		return nil
	}
	return cloakroom.ErrMediaType
}

// mergePatch is the media type of JSON Merge Patch (RFC 7396).
const mergePatch = "application/merge-patch+json"

// mergesObjects reports whether the request is a JSON Merge Patch with an object as a field's value. That would
// require merging it with the stored object, but fields are only replaced whole.
func mergesObjects(h http.Header, fields []FieldValue) bool {
	kind, _, _ := strings.Cut(h.Get("Content-Type"), ";")
	return strings.EqualFold(strings.TrimSpace(kind), mergePatch) &&
		slices.ContainsFunc(fields, func(f FieldValue) bool { return f.Kind == JSON && len(f.Value) > 0 && f.Value[0] == '{' })
}

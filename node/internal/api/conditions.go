package api

import (
	"net/http"
	"strings"

	"cloakroom"
	"cloakroom/internal/drawn"
	"cloakroom/internal/problem"
	"cloakroom/securemem"
)

// WriteRequest is a [Request] with the headers of a call that changes people.
type WriteRequest struct {
	*Request
	// IdempotencyKey is empty when the header is absent.
	IdempotencyKey []byte
	// Drawn is the unchecked header Cloakroom-Drawn.
	Drawn string
	// IfMatch is the version of the If-Match header.
	IfMatch    cloakroom.Version
	HasIfMatch bool
	// IfAbsent is "If-None-Match: *" on a Put or an Upsert. If the subject exists, the service writes nothing and
	// returns [cloakroom.ErrVersion].
	IfAbsent bool
	// ReplyIndex is the Cloakroom-Index header of the reply. The service appends visible ASCII to ReplyIndex[:0].
	ReplyIndex []byte
}

// readWriteHeaders fills x.write.
func (x *exchange) readWriteHeaders() (err error) {
	if x.write.IdempotencyKey, err = idempotencyKey(x.r.Header); err != nil {
		return err
	}
	x.write.Drawn, _, _ = single(x.r.Header, drawn.Header) // a faulty one counts as absent
	return x.readConditions()
}

// readConditions fills x.write from the preconditions of a write (RFC 9110, 13.1). It refuses a precondition that
// the call cannot check, because ignoring it could lose a change.
func (x *exchange) readConditions() error {
	h := x.r.Header
	if len(h["If-Unmodified-Since"]) > 0 {
		return problem.Malformed("header If-Unmodified-Since is not supported: use If-Match")
	}
	tag, there, err := single(h, "If-Match")
	if tags := h["If-None-Match"]; len(tags) > 0 {
		if !x.call.creates || len(tags) > 1 || tags[0] != "*" || there {
			return problem.Malformed("on a write, header If-None-Match must be *, on the PUT of a subject, and without If-Match")
		}
		x.write.IfAbsent = true
	}
	if err != nil || !there {
		return err
	}
	if tag == "*" && (x.r.Method == http.MethodPatch || x.r.Method == http.MethodDelete) {
		return nil // PATCH and DELETE need an existing subject anyway, so "*" adds no condition
	}
	x.write.IfMatch, x.write.HasIfMatch = parseTag(tag)
	if !x.write.HasIfMatch {
		return problem.Malformed("header If-Match must be one quoted version")
	}
	return nil
}

// parseTag returns the version in an entity tag. It also accepts a weak tag and an appended content coding,
// which a compressing proxy produces.
func parseTag(tag string) (version cloakroom.Version, ok bool) {
	text, quoted := unquote(strings.TrimPrefix(tag, "W/"))
	for _, coding := range [...]string{"-gzip", "-br", "-zstd"} {
		text = strings.TrimSuffix(text, coding)
	}
	version, err := cloakroom.ParseVersion(bytesOf(text))
	return version, quoted && err == nil
}

// unchanged reports whether the If-None-Match header of a read matches reply.
func (x *exchange) unchanged(reply *SubjectReply) bool {
	if reply.Narrowed {
		return false // the caller may have cached a wider answer with the same version
	}
	if reply.Lapsed || reply.values < len(x.query.Fields) {
		return false // a value may have expired under the same version, which changes only at the wipe
	}
	for _, line := range x.r.Header["If-None-Match"] {
		if line == "*" {
			return true
		}
		for tag := range strings.SplitSeq(line, ",") {
			version, ok := parseTag(strings.TrimSpace(tag))
			if ok && version == reply.version {
				return true
			}
		}
	}
	return false
}

// setTag sets the ETag header to a version, and Location to the subject that was
// created, if any.
func (x *exchange) setTag(v cloakroom.Version, created *cloakroom.Pseudonym) {
	text := appendVersion(append(x.tagText[:0], '"'), v)
	text = append(text, '"')
	n, h := len(text), x.header()
	if created != nil {
		text = created.AppendText(append(text, "/v1/subjects/"...))
		h["Location"] = x.location[:]
	}
	both := securemem.ViewBytes(text)
	x.tag[0], x.location[0] = both[:n], both[n:]
	h["Etag"] = x.tag[:]
}

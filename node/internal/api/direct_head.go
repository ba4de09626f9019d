package api

import (
	"bytes"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"cloakroom"
	"cloakroom/securemem"
)

const (
	resolveLine   = "POST /v1/resolve" + lineEnd
	searchLine    = "POST /v1/search" + lineEnd
	depositLine   = "POST /v1/subjects" + lineEnd
	subjectPrefix = "GET /v1/subjects/"
	lineEnd       = " HTTP/1.1\r\n"
	headerEnd     = "\r\n\r\n"

	maxHeadBytes  = 4 << 10 // net/http's read buffer
	maxHeadFields = 40
)

// head is the request line and the header of a request that [direct] serves, in the form that net/http gives them. Its
// strings point into text, and are invalid after wipe.
//
// The parser refuses no request. It accepts this grammar and leaves the rest to net/http:
//
//	head  = ("POST /v1/resolve" / "POST /v1/search" / "POST /v1/subjects" / "GET /v1/subjects/" id ["?" query]) " HTTP/1.1" CRLF *field CRLF
//	field = 1*(letter / digit / "-" / "_") ":" *(visible ASCII / SP) CRLF
//
// No name may occur twice, and [head.add] has the rules for single fields.
type head struct {
	request http.Request
	url     url.URL
	length  int // bytes of text in use
	values  [maxHeadFields]string
	text    [maxHeadBytes]byte
}

// parse reports whether input starts with a whole head. It does not change input.
// The caller calls wipe in either case.
func (h *head) parse(input []byte) bool {
	begins := func(text string) bool { return bytes.HasPrefix(input, bytesOf(text)) }
	if !begins(resolveLine) && !begins(subjectPrefix) && !begins(searchLine) && !begins(depositLine) {
		return false
	}
	end := bytes.Index(input[:min(len(input), maxHeadBytes)], bytesOf(headerEnd))
	if end < 0 {
		return false
	}
	h.length = copy(h.text[:], input[:end+len(headerEnd)])
	r := &h.request
	if r.Header == nil {
		*r = http.Request{Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, URL: &h.url, Header: make(http.Header)}
	}
	rest, ok := h.requestLine(h.text[:h.length])
	for ok && string(rest) != "\r\n" {
		rest, ok = h.field(rest)
	}
	return ok && r.Host != "" && (r.ContentLength > 0) == (r.Method == http.MethodPost)
}

// requestLine reads the first line, whose start parse has checked.
func (h *head) requestLine(text []byte) (rest []byte, ok bool) {
	r, end := &h.request, bytes.Index(text, bytesOf(lineEnd))
	r.Method = http.MethodPost
	if text[0] == 'G' {
		r.Method, end = http.MethodGet, skip(text, len(subjectPrefix), inID)
		if end != len(subjectPrefix)+cloakroom.PseudonymTextLen {
			return nil, false
		}
		if text[end] == '?' && classes[text[end+1]]&inQuery != 0 {
			end = skip(text, end+1, inQuery)
		}
	}
	r.RequestURI = securemem.ViewBytes(text[len(r.Method)+1 : end])
	h.url.Path, h.url.RawQuery, _ = strings.Cut(r.RequestURI, "?")
	return bytes.CutPrefix(text[end:], bytesOf(lineEnd))
}

// field parses one header line. text ends with CRLF, and skip always stops at a CR, so no index is out of range.
func (h *head) field(text []byte) (rest []byte, ok bool) {
	colon := skip(text, 0, inName)
	if colon == 0 || text[colon] != ':' {
		return nil, false
	}
	end := skip(text, colon, inValue)
	if text[end] != '\r' || text[end+1] != '\n' {
		return nil, false
	}
	return text[end+2:], h.add(canonical(text[:colon]), bytes.TrimSpace(text[colon+1:end]))
}

// add stores a field, unless net/http would act on it in a way that the direct path does not.
func (h *head) add(name string, text []byte) bool {
	r, value := &h.request, securemem.ViewBytes(text)
	switch name {
	case "Transfer-Encoding", "Trailer", "Expect", "Upgrade", "Pragma":
		return false
	case "Host":
		first := r.Host == ""
		r.Host = value
		return first && value != "" && skip(text, 0, inHost) == len(text)
	case "Connection":
		if !strings.EqualFold(value, "keep-alive") {
			return false
		}
	case "Content-Length":
		n, err := strconv.ParseUint(value, 10, 32) // takes digits only
		if err != nil || value[0] == '0' || n > MaxResolveBytes {
			return false
		}
		r.ContentLength = int64(n)
	}
	n := len(r.Header)
	if n == maxHeadFields {
		return false
	}
	h.values[n] = value
	r.Header[name] = h.values[n : n+1 : n+1]
	return len(r.Header) > n // otherwise the name was there already
}

// wipe clears the head, and with it the bearer token and the id.
func (h *head) wipe() {
	clear(h.request.Header)
	clear(h.text[:h.length])
	h.length, h.request.Host, h.request.ContentLength = 0, "", 0
}

// canonical is [http.CanonicalHeaderKey] in place.
func canonical(name []byte) string {
	upper := true
	for i, c := range name {
		if upper && 'a' <= c && c <= 'z' || !upper && 'A' <= c && c <= 'Z' {
			name[i] ^= 'a' - 'A'
		}
		upper = c == '-'
	}
	return securemem.ViewBytes(name)
}

// The parts of a head in which a byte may occur.
const (
	inName = 1 << iota
	inValue
	inHost
	inID
	inQuery
)

var classes = func() (table [256]uint8) {
	const word = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"
	for class, members := range map[uint8]string{
		inName: word, inHost: word + ".:[]", inQuery: word + ".,=&%", inID: "0123456789abcdefABCDEF-",
	} {
		for _, c := range members {
			table[c] |= class
		}
	}
	for c := ' '; c <= '~'; c++ {
		table[c] |= inValue
	}
	return table
}()

// skip returns the first position from i on whose byte is not of the class.
func skip(text []byte, i int, class uint8) int {
	for i < len(text) && classes[text[i]]&class != 0 {
		i++
	}
	return i
}

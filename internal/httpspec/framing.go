package httpspec

import (
	"bytes"
	"net/http"
)

const (
	lengthField   = "content-length:"
	encodingField = "transfer-encoding:"
)

// Framing detects requests whose end a proxy and the node may see at different places. RFC 9112, 6.1,
// requires the server to close the connection after such a request, because a smuggled one may follow.
//
// net/http removes the conflicting header before a handler runs, so Framing scans the bytes of a
// connection. It does not know where a body ends, and scans bodies too. A body that imitates such
// a header can only end its own connection. The zero Framing is ready, and keeps none of the bytes.
type Framing struct {
	rest             string // the part of field that the line has yet to match
	field            string // lengthField or encodingField
	inLine           bool   // the line has begun
	length, encoding bool   // fields seen since the last empty line
	both             bool   // some request had both fields
}

// Scan inspects p, the next bytes that net/http will read.
func (f *Framing) Scan(p []byte) {
	for i := 0; i < len(p); i++ {
		switch c := p[i]; {
		case c == '\n':
			if !f.inLine {
				f.length, f.encoding = false, false
			}
			f.inLine, f.rest = false, ""
		case !f.inLine && c == '\r':
		case !f.inLine:
			f.inLine, f.field = true, lengthField
			if c|0x20 == encodingField[0] {
				f.field = encodingField
			}
			f.rest = f.field
			fallthrough
		case f.rest != "":
			f.match(c)
		default:
			end := bytes.IndexByte(p[i:], '\n')
			if end < 0 {
				return
			}
			i += end - 1
		}
	}
}

// match compares the next byte of a field's name, in either case.
func (f *Framing) match(c byte) {
	if c|0x20 != f.rest[0] {
		f.rest = ""
		return
	}
	f.rest = f.rest[1:]
	if f.rest == "" {
		f.length = f.length || f.field == lengthField
		f.encoding = f.encoding || f.field == encodingField
		f.both = f.both || f.length && f.encoding
	}
}

// MustClose reports whether the connection must end with the answer to r. That holds for
// every request of HTTP/1.0, where net/http ignores Transfer-Encoding.
func (f *Framing) MustClose(r *http.Request) bool {
	return !r.ProtoAtLeast(1, 1) || f.both && len(r.TransferEncoding) > 0
}

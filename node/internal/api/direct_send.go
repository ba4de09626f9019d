package api

import (
	"net/http"
	"slices"
	"time"

	"cloakroom/internal/httpspec"
)

// sendDirect writes the same bytes as [exchange.sendHTTP], without net/http. Only the request id, the origin and
// the withheld fields repeat the caller's text, and all are validated. So all headers are valid and fit the headroom.
func (x *exchange) sendDirect(status int, contentType []string, now time.Time) error {
	c := x.conn
	h := appendInt(append(c.heldBuf[:0], "HTTP/1.1 "...), status)
	h = append(append(h, ' '), http.StatusText(status)...)
	h = appendField(h, "Cache-Control", noStore)
	h = appendField(h, "Cloakroom-Index", x.directHeader["Cloakroom-Index"])
	delete(x.directHeader, "Cloakroom-Index") // net/http sorts the fields, and all others come last
	h = appendField(h, httpspec.RenewHeader, x.directHeader[httpspec.RenewHeader])
	delete(x.directHeader, httpspec.RenewHeader)
	h = appendField(h, httpspec.RequestIDHeader, x.echo)
	h = appendField(h, httpspec.WithheldHeader, x.directHeader[httpspec.WithheldHeader])
	delete(x.directHeader, httpspec.WithheldHeader)
	if x.last {
		h = appendField(h, "Connection", closeValue)
	}
	if contentType != nil {
		h = appendInt(append(h, "\r\nContent-Length: "...), len(x.payload)-headroom)
		h = appendField(h, "Content-Type", contentType)
	}
	names := make([]string, 0, 8) // on the stack
	for name := range x.directHeader {
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range names {
		h = appendField(h, name, x.directHeader[name])
	}
	h = append(append(h, "\r\nDate: "...), x.date.of(now)...)
	c.held = append(h, headerEnd...)
	if contentType == nil {
		return c.flush()
	}
	_, err := c.writePayload(x.payload)
	return err
}

// appendField appends a header field for each value. Each starts with the CRLF that ends the previous line.
func appendField(dst []byte, name string, values []string) []byte {
	for _, value := range values {
		dst = append(append(dst, "\r\n"...), name...)
		dst = append(append(dst, ": "...), value...)
	}
	return dst
}

// date keeps the text of the Date header for a second, so that few answers pay for formatting it.
type date struct {
	second int64
	text   []byte
}

func (d *date) of(now time.Time) []byte {
	if d.text == nil || now.Unix() != d.second {
		d.second, d.text = now.Unix(), now.UTC().AppendFormat(d.text[:0], http.TimeFormat)
	}
	return d.text
}

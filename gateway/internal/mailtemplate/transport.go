package mailtemplate

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/base64"
	"io"
	"mime"
	"mime/quotedprintable"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/emersion/go-message/textproto"
)

// maxLine is the longest line that SMTP carries, without its end (RFC 5321, section 4.5.3.1.6).
const maxLine = 998

func hasLongLine(b []byte) bool {
	for line := range bytes.Lines(b) {
		if len(bytes.TrimRight(line, "\r\n")) > maxLine {
			return true
		}
	}
	return false
}

func has8Bit(b []byte) bool {
	return slices.ContainsFunc(b, func(c byte) bool { return c >= utf8.RuneSelf })
}

// asciiHeader returns the value of a header in ASCII, or "" if it has no such form.
func asciiHeader(name, value string) string {
	switch {
	case !has8Bit([]byte(value)):
		return value
	case name == "Content-Type" || name == "Content-Disposition":
		return mime.FormatMediaType(parseType(value)) // RFC 2231
	case name == "Content-Description":
		return encodeWords(value)
	case name == "List-Id" && strings.LastIndexByte(value, '<') > 0:
		return asciiHeader(name, value[strings.LastIndexByte(value, '<'):])
	}
	return ""
}

func (p *part) encoding() string { return strings.ToLower(p.header.Get("Content-Transfer-Encoding")) }

// writeBase64 writes a part that SMTP cannot carry as it came. The decoded content stays the same.
func (p *part) writeBase64(header textproto.Header, begin func(textproto.Header) (io.Writer, error)) error {
	if strings.HasPrefix(p.mediaType, "message/") || strings.HasPrefix(p.mediaType, "multipart/") { // RFC 2045, section 6.4, forbids encoding these
		header.Set("Content-Type", mime.FormatMediaType("application/octet-stream", map[string]string{"name": cmp.Or(p.parameters["name"], "message.eml")}))
	}
	header.Set("Content-Transfer-Encoding", "base64")
	w, err := begin(header)
	for line := range slices.Chunk(p.asBase64(), 76) {
		if err == nil {
			_, err = io.WriteString(w, string(line)+"\r\n")
		}
	}
	return err
}

func (p *part) asBase64() []byte {
	switch p.encoding() {
	case "base64":
		return slices.DeleteFunc(bytes.Clone(p.raw), func(c byte) bool { return c <= ' ' || c > '~' })
	case "quoted-printable": // if it is malformed, it passes undecoded
		if decoded, err := io.ReadAll(quotedprintable.NewReader(p.rawReader())); err == nil {
			return base64.StdEncoding.AppendEncode(nil, decoded)
		}
	}
	return base64.StdEncoding.AppendEncode(nil, p.raw)
}

// rawReader has a buffer for the longest line, because package quotedprintable fails on a line that overflows it.
func (p *part) rawReader() io.Reader {
	longest := 0
	for line := range bytes.Lines(p.raw) {
		longest = max(longest, len(line))
	}
	return bufio.NewReaderSize(bytes.NewReader(p.raw), longest+1)
}

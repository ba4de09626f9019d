// Package charset converts text files to UTF-8, however an editor or a spreadsheet saved them.
//
// [Decode] converts a small file, and [NewReader] a stream. Both follow a byte order mark, and never guess.
package charset

import (
	"bufio"
	"bytes"
	"io"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/ianaindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Mark is the byte order mark of UTF-8.
const Mark = "\xef\xbb\xbf"

// Encoding is a character encoding.
type Encoding = encoding.Encoding

// Named returns the encoding with a name such as windows-1250, or nil.
func Named(name string) Encoding {
	e, err := htmlindex.Get(name)
	if err != nil {
		e, _ = ianaindex.IANA.Encoding(name) // knows the code pages of DOS
	}
	if e == unicode.UTF8 {
		return encoding.Nop // the decoder would hide invalid bytes
	}
	return e
}

// NewReader returns src as UTF-8 without a byte order mark. A mark of UTF-8 or UTF-16 decides the encoding.
// Other text is decoded with the given encoding, or passed through if given is nil.
// If the first line ends in a lone CR, every CR becomes LF.
func NewReader(src io.Reader, given Encoding) io.Reader {
	const lookAhead = 16 << 10
	if given == nil {
		given = encoding.Nop
	}
	in := bufio.NewReaderSize(transform.NewReader(src, unicode.BOMOverride(given.NewDecoder())), lookAhead)
	head, _ := in.Peek(lookAhead) // a transform.Reader repeats its error
	if i := bytes.IndexAny(head, "\r\n"); i >= 0 {
		if rest := bytes.TrimLeft(head[i:], "\r"); len(rest) > 0 && rest[0] != '\n' {
			return macLines{in}
		}
	}
	return in
}

// macLines reads CR as LF.
type macLines struct{ src io.Reader }

func (m macLines) Read(p []byte) (int, error) {
	n, err := m.src.Read(p)
	for i, c := range p[:n] {
		if c == '\r' {
			p[i] = '\n'
		}
	}
	return n, err
}

// Decode is [NewReader] for a small file. It also turns CRLF into LF.
func Decode(text []byte) []byte {
	text, _ = io.ReadAll(NewReader(bytes.NewReader(text), nil)) // decoders replace invalid bytes and never fail
	return bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
}

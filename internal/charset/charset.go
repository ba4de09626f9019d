// Package charset converts text files to UTF-8, however an editor or a spreadsheet saved them.
//
// [Decode] converts a small file, and [NewReader] a stream. Both recognise UTF-16 and UTF-32.
// A [Guess] detects Windows-1252, which has no byte order mark. The package has no global state.
package charset

import (
	"bufio"
	"bytes"
	"io"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/ianaindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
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

// detectUnicode returns the Unicode encoding that a file's first bytes indicate, or nil.
func detectUnicode(head []byte) Encoding {
	begins := func(mark string) bool { return bytes.HasPrefix(head, []byte(mark)) }
	switch {
	case begins(Mark):
		return encoding.Nop
	case begins("\xff\xfe\x00\x00"), begins("\x00\x00\xfe\xff"):
		return utf32.UTF32(utf32.LittleEndian, utf32.UseBOM)
	case begins("\xff\xfe"), len(head) >= 4 && head[0] != 0 && head[1] == 0 && head[3] == 0:
		return unicode.UTF16(unicode.LittleEndian, unicode.UseBOM)
	case begins("\xfe\xff"), len(head) >= 4 && head[0] == 0 && head[1] != 0 && head[2] == 0:
		return unicode.UTF16(unicode.BigEndian, unicode.UseBOM)
	}
	return nil
}

// NewReader returns src as UTF-8 without a byte order mark. It recognises UTF-16 and UTF-32.
// It decodes other text with the given encoding, or passes it through if given is nil.
// If the first line ends in a lone CR, every CR becomes LF.
func NewReader(src io.Reader, given Encoding) io.Reader {
	const lookAhead = 16 << 10
	in := bufio.NewReaderSize(&stickyErrReader{src: src}, lookAhead)
	head, _ := in.Peek(4)
	if e := detectUnicode(head); e != nil {
		given = e
	}
	if given != nil && given != encoding.Nop {
		in = bufio.NewReaderSize(given.NewDecoder().Reader(in), lookAhead)
	}
	head, _ = in.Peek(lookAhead)
	if bytes.HasPrefix(head, []byte(Mark)) {
		in.Discard(len(Mark))
	}
	if i := bytes.IndexAny(head, "\r\n"); i >= 0 {
		if rest := bytes.TrimLeft(head[i:], "\r"); len(rest) > 0 && rest[0] != '\n' {
			return macLines{in}
		}
	}
	return in
}

// stickyErrReader returns its first read error from every later Read. Otherwise Peek would swallow it.
type stickyErrReader struct {
	src io.Reader
	err error
}

func (s *stickyErrReader) Read(p []byte) (n int, _ error) {
	if s.err == nil {
		n, s.err = s.src.Read(p)
	}
	return n, s.err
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

package httpspec

import (
	"bufio"
	"net/http"
	"net/textproto"
	"strings"
	"testing"
)

// FuzzFraming compares the scanner with the parser of net/http, wherever the input is split.
func FuzzFraming(f *testing.F) {
	for _, header := range []string{
		"Transfer-Encoding: chunked\r\n",
		"Content-Length: 5\r\nTransfer-Encoding: chunked\r\n",
		"TRANSFER-ENCODING:chunked\nHost: x\ncontent-length:0\n",
		"Transfer-Encoding: chunked\r\nX-Content-Length: 5\r\nContent-Lengths: 5\r\n",
		"Transfer-Encoding: chunked\r\nX: folded\r\n Content-Length: 5\r\n",
		"Content-Length: 5\r\n \r\nTransfer-Encoding: chunked\r\n",
	} {
		for split := range len(header) {
			f.Add(header, uint(split))
		}
	}
	f.Fuzz(func(t *testing.T, header string, split uint) {
		const earlier, line = "POST / HTTP/1.1\r\nContent-Length: 2\r\n\r\n{}", "POST / HTTP/1.1\r\n"
		header += "\r\n"
		r, err := http.ReadRequest(bufio.NewReader(strings.NewReader(line + header)))
		if err != nil {
			return
		}
		text := strings.NewReader(header)
		buffered := bufio.NewReader(text)
		fields, err := textproto.NewReader(buffered).ReadMIMEHeader()
		if err != nil {
			t.Fatal(err)
		}
		header = header[:len(header)-text.Len()-buffered.Buffered()]
		at := split % uint(len(header))
		var framing Framing
		framing.Scan([]byte(earlier + line + header[:at]))
		framing.Scan([]byte(header[at:]))
		want := fields["Content-Length"] != nil && fields["Transfer-Encoding"] != nil
		if got := framing.MustClose(r); got != want {
			t.Errorf("MustClose = %v, want %v", got, want)
		}
	})
}

package api

import (
	"bufio"
	"bytes"
	"net/http"
	"strings"
	"testing"
)

func TestPaddingIsAHeader(t *testing.T) {
	const header = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n"
	for n := len(paddingHeader); n <= headroom-len(header); n++ {
		padded := appendPadding([]byte(header), n)
		if len(padded) != len(header)+n {
			t.Fatalf("padding of %d: the header grew by %d", n, len(padded)-len(header))
		}
		reply := append(padded, "{}"...)
		resp, err := http.ReadResponse(bufio.NewReader(bytes.NewReader(reply)), nil)
		if err != nil {
			t.Fatalf("padding of %d: %v", n, err)
		}
		if got := resp.Header.Get("Padding"); got != strings.Repeat(".", n-len(paddingHeader)) || resp.ContentLength != 2 {
			t.Fatalf("padding of %d: header %q, length %d", n, got, resp.ContentLength)
		}
	}
}

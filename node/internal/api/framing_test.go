package api

import (
	"bufio"
	"io"
	"strings"
	"testing"
)

func TestARequestWithTwoLengthsEndsItsConnection(t *testing.T) {
	const chunks, length = "Transfer-Encoding: chunked", "Content-Length: 4"
	read := request("GET", sub, "")
	ambiguous := request("POST", "/v1/resolve", chunked(okIDs, 7), length, chunks)
	old := strings.Replace(request("GET", sub, "", chunks, "Connection: keep-alive"), "HTTP/1.1", "HTTP/1.0", 1)
	ordinary := request("POST", "/v1/resolve", okIDs, "Pragma: no-cache") + request("POST", "/v1/resolve", chunked(okIDs, 7), chunks)
	for _, s := range startServerPair(t) {
		for text, want := range map[string]int{ambiguous: 1, old: 1, ordinary: 3, ordinary + ambiguous: 3} {
			for _, split := range []int{0, len(text) / 2, strings.LastIndex(text, chunks) + 3, len(text)} {
				// An earlier chunked request may be the last, if the ambiguous one came in the same packet.
				got := strings.Count(s.exchange(text[:split], text[split:]+read), "200 OK")
				if got != want && (text != ordinary+ambiguous || got != want-1) {
					t.Errorf("%d answers, want %d, with a split at %d of\n%s", got, want, split, text)
				}
			}
		}
	}
	c := startTLS(t, new(fakeService)).dial()
	io.WriteString(c, ambiguous)
	if a := readTestResponse(t, bufio.NewReader(c), "POST"); !a.close || !closedSilently(c) {
		t.Errorf("the connection is kept after %+v", a)
	}
}

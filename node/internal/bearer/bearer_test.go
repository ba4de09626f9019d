package bearer

import (
	"bufio"
	"bytes"
	"net/http"
	"reflect"
	"strings"
	"testing"
)

func parse(text []byte) (*http.Request, error) {
	return http.ReadRequest(bufio.NewReader(bytes.NewReader(text)))
}

// The Guard may first see a request at any byte, because the start can be pipelined
// behind another request, and a read may end at any byte.
func TestOnlyTheHandlerSeesTheToken(t *testing.T) {
	const behind = "\nAuthorization: Bearer of-the-next-request\r\n\r\n"
	for i, lines := range []string{
		"Authorization: Bearer SECRET\r\n\r\n",
		"Accept: a\nauthoriZATION:\tbearer  SECRET \nAuth: b\n\n",
		"Proxy-Authorization: Basic b\r\nAuthorization: Bearer SECRET\xff\r\n\r\n",
		"Authorization: Bearer SECRET\r\nAuthorization: Bearer SECRET2\r\n\r\n",
		"Authorization: Bearer SECRET" + strings.Repeat("x", maxHidden) + "\r\n\r\n",
		"Authorization: Bearer SECRET\x00\r\n\r\n",
		"Authorization: Bearer SECRET\r\nbroken\r\n\r\n",
		"Authorization:\r\n\r\n",
	} {
		head := "GET / HTTP/1.1\r\nHost: x\r\n" + lines
		want, refusal := parse([]byte(head))
		for cut := range len(head) {
			if testing.Short() && min(cut, len(head)-cut) > 200 {
				continue // only the long run cuts in the middle of the longest token, which takes seconds
			}
			for _, from := range []int{0, cut} {
				var g Guard
				text := []byte(head + behind)
				g.Hide(text[from:cut])
				g.Hide(text[cut:])
				if from == 0 && bytes.Contains(text, []byte("SECRET")) || string(text[len(head):]) != behind {
					t.Fatalf("header %d from %d, cut at %d: the wrong bytes are hidden", i, from, cut)
				}
				got, err := parse(text)
				if (err == nil) != (refusal == nil) {
					t.Fatalf("header %d: got %v, want %v", i, err, refusal)
				}
				if err != nil {
					continue
				}
				if g.Reveal(got.Header); !reflect.DeepEqual(got.Header, want.Header) {
					t.Fatalf("header %d from %d, cut at %d: the handler sees another header", i, from, cut)
				}
				if Wipe(got.Header); strings.Trim(got.Header.Get("Authorization"), "\x00") != "" || len(bytes.Trim(g.hidden[:cap(g.hidden)], "\x00")) > 0 {
					t.Fatalf("header %d: the token is left", i)
				}
			}
		}
	}
}

// Go keeps strings of one byte in a read-only table.
func TestWipingAOneByteAuthorizationHeaderDoesNotCrash(t *testing.T) {
	var g Guard
	text := []byte("GET / HTTP/1.1\r\nAuthorization: x\r\n\r\n")
	g.Hide(text)
	r, err := parse(text)
	if err != nil {
		t.Fatal(err)
	}
	g.Reveal(r.Header)
	Wipe(r.Header)
}

package api

import (
	"bufio"
	"bytes"
	"net/http"
	"reflect"
	"strings"
	"testing"
)

// usualRequests are requests as the usual clients write them. All must take the direct path.
func usualRequests() map[string]string {
	fill := strings.NewReplacer("|", "\r\n", "TOKEN", "Bearer "+testToken, "JSON", "application/json", "LENGTH", itoa(len(okIDs)))
	reads := map[string]string{
		"Go":      "Host: [::1]:7400|User-Agent: Go-http-client/1.1|Content-Length: LENGTH|Authorization: TOKEN|Content-Type: JSON",
		"Node.js": "Authorization: TOKEN|Content-Type: JSON|Host: 127.0.0.1:7400|Connection: keep-alive|Content-Length: LENGTH",
		"fetch": "host: a.example|connection: keep-alive|authorization: TOKEN|content-type: JSON|accept: */*|accept-language: *|" +
			"sec-fetch-mode: cors|user-agent: node|accept-encoding: gzip, deflate|content-length: LENGTH",
		"Python": "Host: localhost:7400|Accept-Encoding: identity|Content-Length: LENGTH|Authorization: TOKEN|Content-Type: JSON",
		"curl":   "Host: localhost:7400|User-Agent: curl/8.14.1|Accept: */*|Authorization: TOKEN|Content-Type: JSON|Content-Length: LENGTH",
		"nginx":  "Host: cloakroom|X-Forwarded-For: 192.0.2.1, ::1|Content-Length: LENGTH|Authorization: TOKEN|Content-Type: JSON; charset=utf-8",
	}
	for name, fields := range reads {
		reads[name] = resolveLine + fill.Replace(fields+"||") + okIDs
	}
	reads["a search"] = request("POST", "/v1/search", `{"field":"name","equals":"Ada"}`)
	reads["a deposit"] = request("POST", "/v1/subjects", `{"fields":{"name":"Ada"}}`, "Idempotency-Key: one")
	reads["a subject"] = request("GET", sub, "")
	reads["some fields"] = request("GET", sub+"?fields=name%2Cemail", "", "Cloakroom-Purpose: support", "Cloakroom-Index: "+strings.Repeat("i", MaxIndexBytes))
	return reads
}

// oddRequests are nearly plain requests. None may take the direct path.
func oddRequests() (odd []string) {
	post, get, length := request("POST", "/v1/resolve", okIDs), request("GET", sub, ""), itoa(len(okIDs))
	for _, line := range []string{
		"Transfer-Encoding: chunked", "transfer-encoding: identity", "Transfer-Encoding : chunked", "X: a\nTransfer-Encoding: chunked",
		"X: a\rY: b", "X: a\r\n b", "X:\ta", "X: \x00", "X: \x7f", "X: é", ": a", "X", "\n", "content-length: " + length, "CONTENT-LENGTH: 0",
		"Host: other", "authorization: Bearer other", "Expect: 100-continue", "Connection: close", "Connection: keep-alive, close",
		"Upgrade: h2c", "Trailer: X", "Pragma: no-cache", "X: " + strings.Repeat("x", maxHeadBytes),
	} {
		odd = append(odd, request("POST", "/v1/resolve", okIDs, line), request("GET", sub, "", line))
	}
	for _, n := range []string{"", "0", "-1", "+" + length, "0" + length, length + "," + length, "0x10", "1_0", "131073", "18446744073709551617"} {
		odd = append(odd, request("POST", "/v1/resolve", okIDs, "Content-Length: "+n))
	}
	for _, change := range [][2]string{{"1.1", "1.0"}, {"1.1", "1.1 "}, {"\r\n", "\n"}, {"Host: test\r\n", ""}, {"Host: test", "Host:"},
		{"Host: test", "Host: a b"}, {" /v1", " //v1"}, {" /v1", " http://test/v1"}, {" HTTP", "? HTTP"}, {" HTTP", "?a#b HTTP"}, {" HTTP", "/report HTTP"}} {
		odd = append(odd, strings.ReplaceAll(post, change[0], change[1]), strings.ReplaceAll(get, change[0], change[1]),
			strings.ReplaceAll(usualRequests()["a search"], change[0], change[1]), strings.ReplaceAll(usualRequests()["a deposit"], change[0], change[1]))
	}
	var many []string
	for i := range maxHeadFields {
		many = append(many, "X"+itoa(i)+": a")
	}
	return append(odd, request("GET", sub, get), request("HEAD", sub, ""), request("GET", sub, "", many...))
}

func TestOnlyPlainRequestsAreParsed(t *testing.T) {
	h := new(head)
	for i, text := range oddRequests() {
		if checkHead(t, h, []byte(text)) {
			t.Errorf("odd request %d was taken", i)
		}
	}
	for name, text := range usualRequests() {
		if !checkHead(t, h, []byte(text)) {
			t.Errorf("%s was not taken", name)
		}
	}
}

func TestEveryByteOfAHeadMeansTheSameToNetHTTP(t *testing.T) {
	h := new(head)
	for _, text := range []string{resolveLine + "Host: a\r\nContent-Length: 12\r\nX: y\r\n\r\n", "GET " + sub + "?a=b" + lineEnd + "Host: a\r\n\r\n"} {
		for i := range 256 * len(text) {
			changed := []byte(text)
			changed[i/256] = byte(i)
			checkHead(t, h, changed)
		}
	}
}

func FuzzHead(f *testing.F) {
	for _, text := range usualRequests() {
		f.Add([]byte(text))
	}
	for _, text := range oddRequests() {
		f.Add([]byte(text))
	}
	h := new(head)
	f.Fuzz(func(t *testing.T, input []byte) { checkHead(t, h, input) })
}

// checkHead reports whether h takes the input. If so, net/http must read the same request
// from the same bytes.
func checkHead(t *testing.T, h *head, input []byte) bool {
	before := string(input)
	defer func() {
		if h.wipe(); h.text != [maxHeadBytes]byte{} || string(input) != before {
			t.Error("the parser has kept or changed its input")
		}
	}()
	if !h.parse(input) {
		return false
	}
	source := bytes.NewReader(input)
	buffered := bufio.NewReader(source)
	theirs, err := http.ReadRequest(buffered)
	if err != nil {
		t.Fatalf("net/http refuses it: %v", err)
	}
	parts := func(r *http.Request, length int) []any {
		return []any{length, r.Method, r.RequestURI, *r.URL, r.Proto, r.Host, r.Header, r.ContentLength, r.TransferEncoding, r.Trailer, r.Close}
	}
	if got, want := parts(&h.request, h.length), parts(theirs, len(input)-source.Len()-buffered.Buffered()); !reflect.DeepEqual(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
	return true
}

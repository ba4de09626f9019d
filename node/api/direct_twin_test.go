package api

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom"
)

// script is a connection that delivers its input in fixed pieces, and then ends.
type script struct {
	pieces []string
	output bytes.Buffer
	closed chan struct{}
}

func (s *script) Read(p []byte) (int, error) {
	for ; len(s.pieces) > 0; s.pieces = s.pieces[1:] {
		if n := copy(p, s.pieces[0]); n > 0 {
			s.pieces[0] = s.pieces[0][n:]
			return n, nil
		}
	}
	return 0, io.EOF
}

func (s *script) Write(p []byte) (int, error)    { return s.output.Write(p) }
func (s *script) Close() error                   { close(s.closed); return nil }
func (*script) LocalAddr() net.Addr              { return &net.TCPAddr{Port: 1} }
func (*script) RemoteAddr() net.Addr             { return &net.TCPAddr{Port: 2} }
func (*script) SetDeadline(time.Time) error      { return nil }
func (*script) SetReadDeadline(time.Time) error  { return nil }
func (*script) SetWriteDeadline(time.Time) error { return nil }

// scripted is a server that accepts scripted connections.
type scripted struct {
	net.Listener
	front    *front
	scripts  chan *script
	observed []string
}

func (s *scripted) Accept() (net.Conn, error) {
	if c, ok := <-s.scripts; ok {
		return c, nil
	}
	return s.Listener.Accept()
}

// twins are a server with the direct path and one without it.
type twins [2]*scripted

func startTwins(t testing.TB) (both twins) {
	for i := range both {
		s := &scripted{scripts: make(chan *script)}
		s.front = start(t, &fakeService{values: map[string]string{"name": marker}}, func(c *Config) {
			s.Listener, c.Listener = c.Listener, s
			c.Observe = func(call string, status int, _ time.Duration) { s.observed = append(s.observed, call+itoa(status)) }
		})
		s.front.server.direct = i == 0
		t.Cleanup(func() { close(s.scripts) })
		both[i] = s
	}
	return both
}

var varying = regexp.MustCompile(`\w{3}, \d\d \w{3} \d{4} [\d:]{8} GMT|[0-9a-f]{32}`)

// play returns what the client, the service and the metrics see of a connection.
func (s *scripted) play(pieces ...string) string {
	service := s.front.service
	s.observed, s.front.conns = nil, nil
	service.calls, service.refused, service.req, service.query = 0, nil, Request{}, Query{}
	c := &script{pieces: slices.Clone(pieces), closed: make(chan struct{})}
	s.scripts <- c
	<-c.closed
	service.req.ID = RequestID{}
	return fmt.Sprintln(varying.ReplaceAllString(c.output.String(), "*"), s.observed, service.calls, service.refused, service.req, service.query)
}

func (both twins) compare(t *testing.T, pieces ...string) {
	t.Helper()
	if got, want := both[0].play(pieces...), both[1].play(pieces...); got != want {
		t.Fatalf("with the direct path:\n%.2000s\nwithout it:\n%.2000s", got, want)
	}
}

// assortedRequests are good, refused and odd requests.
func assortedRequests() []string {
	return slices.Concat(slices.Sorted(maps.Values(usualReads())), oddReads(), []string{
		request("POST", "/v1/resolve", manyIDs(300)),
		request("POST", "/v1/resolve", okIDs) + "\r\n",
		request("POST", "/v1/resolve", `{"ids":`),
		request("POST", "/v1/resolve", okIDs, "Content-Length: 1000"),
		request("POST", "/v1/resolve", okIDs, "Content-Encoding: gzip"),
		request("POST", "/v1/resolve", request("GET", sub, ""), "Authorization: Bearer wrong"),
		request("POST", "/v1/resolve", chunked(okIDs, 7), "Transfer-Encoding: chunked"),
		request("POST", "/v1/subjects", request("GET", sub, "")),
		request("GET", sub, "", "If-None-Match: *"),
	})
}

func TestBothPathsAnswerAlike(t *testing.T) {
	both, read := startTwins(t), request("POST", "/v1/resolve", okIDs)
	for _, text := range assortedRequests() {
		both.compare(t, read, text, read)
		both.compare(t, read+text+read)
	}
	for _, change := range []func(*front){
		func(f *front) { f.service.lost = true },
		func(f *front) { f.service.err = cloakroom.ErrDenied },
		func(f *front) { f.service.err = errors.New("unknown") },
		func(f *front) { f.service.panicNow = true },
		func(f *front) { f.service.panicNow, f.service.err = false, nil; f.server.DisableKeepAlives() },
		func(f *front) { f.server.maxRequests.Store(0) },
	} {
		change(both[0].front)
		change(both[1].front)
		both.compare(t, read, read)
		both.compare(t, request("GET", sub, ""), read)
	}
}

// The text of a read inside a body or a header is no request, even where a packet starts
// with it and net/http's buffer is empty.
func TestBothPathsAnswerAlikeAtAnySplit(t *testing.T) {
	both, get := startTwins(t), request("GET", sub, "")
	text := request("POST", "/v1/resolve", okIDs) + "\r\n" + request("POST", "/v1/subjects", get) + "GET /livez HTTP/1.1\r\n" + get
	for i := range text {
		both.compare(t, text[:i], text[i:])
	}
	both.compare(t, strings.Split(text, "")...)
	both.compare(t, request("GET", "/livez", "")+"X", get)
}

// The end of the second header counted as that of the first, and the second request was
// wiped with the first body.
func TestARequestBehindBareLineFeedsIsNotWiped(t *testing.T) {
	read := request("POST", "/v1/resolve", okIDs)
	if got := strings.Count(startTwins(t)[0].play(strings.ReplaceAll(read, "\r\n", "\n")+read), "200 OK"); got != 2 {
		t.Errorf("%d of 2 requests were answered", got)
	}
}

func FuzzBothPaths(f *testing.F) {
	for _, text := range assortedRequests() {
		f.Add(text + "|" + request("GET", sub, ""))
	}
	// The paths may differ in how many empty lines they ignore before a request.
	emptyLines := regexp.MustCompile(`[\r\n]{5}`)
	both := startTwins(f)
	f.Fuzz(func(t *testing.T, text string) {
		if len(text) > 8<<10 || emptyLines.MatchString(strings.ReplaceAll(text, "|", "")) {
			return
		}
		// net/http answers a rest of under four bytes only if it has seen no request before.
		both.compare(t, strings.Split(request("GET", "/livez", "")+"|"+text+"....", "|")...)
	})
}

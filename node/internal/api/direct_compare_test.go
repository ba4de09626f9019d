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

// scriptedConn is a connection that delivers its input in fixed pieces, and then ends.
type scriptedConn struct {
	pieces []string
	output bytes.Buffer
	closed chan struct{}
}

func (s *scriptedConn) Read(p []byte) (int, error) {
	for ; len(s.pieces) > 0; s.pieces = s.pieces[1:] {
		if n := copy(p, s.pieces[0]); n > 0 {
			s.pieces[0] = s.pieces[0][n:]
			return n, nil
		}
	}
	return 0, io.EOF
}

func (s *scriptedConn) Write(p []byte) (int, error)    { return s.output.Write(p) }
func (s *scriptedConn) Close() error                   { close(s.closed); return nil }
func (*scriptedConn) LocalAddr() net.Addr              { return &net.TCPAddr{Port: 1} }
func (*scriptedConn) RemoteAddr() net.Addr             { return &net.TCPAddr{Port: 2} }
func (*scriptedConn) SetDeadline(time.Time) error      { return nil }
func (*scriptedConn) SetReadDeadline(time.Time) error  { return nil }
func (*scriptedConn) SetWriteDeadline(time.Time) error { return nil }

// scriptedServer is a server that accepts scripted connections.
type scriptedServer struct {
	net.Listener
	srv      *testServer
	scripts  chan *scriptedConn
	observed []string
}

func (s *scriptedServer) Accept() (net.Conn, error) {
	if c, ok := <-s.scripts; ok {
		return c, nil
	}
	return s.Listener.Accept()
}

// serverPair are a server with the direct path and one without it.
type serverPair [2]*scriptedServer

func startServerPair(t testing.TB) (both serverPair) {
	for i := range both {
		s := &scriptedServer{scripts: make(chan *scriptedConn)}
		s.srv = startServer(t, &fakeService{values: map[string]string{"name": marker}}, func(c *Config) {
			s.Listener, c.Listener = c.Listener, s
			c.Observe = func(call string, status int, _ time.Duration) { s.observed = append(s.observed, call+itoa(status)) }
		})
		s.srv.server.direct = i == 0
		t.Cleanup(func() { close(s.scripts) })
		both[i] = s
	}
	return both
}

var varying = regexp.MustCompile(`\w{3}, \d\d \w{3} \d{4} [\d:]{8} GMT|[0-9a-f]{32}`)

// exchange returns what the client, the service and the metrics see of a connection.
func (s *scriptedServer) exchange(pieces ...string) string {
	service := s.srv.service
	s.observed, s.srv.conns = nil, nil
	service.calls, service.refused, service.req, service.query = 0, nil, Request{}, Query{}
	service.write = WriteRequest{}
	c := &scriptedConn{pieces: slices.Clone(pieces), closed: make(chan struct{})}
	s.scripts <- c
	<-c.closed
	service.req.ID, service.req.Client = RequestID{}, nil
	service.req.Admission = nil
	service.req.Core = nil
	return fmt.Sprintln(varying.ReplaceAllString(c.output.String(), "*"), s.observed, service.calls, service.refused,
		service.req, service.write, service.query)
}

func (both serverPair) compare(t *testing.T, pieces ...string) {
	t.Helper()
	if got, want := both[0].exchange(pieces...), both[1].exchange(pieces...); got != want {
		t.Fatalf("with the direct path:\n%.2000s\nwithout it:\n%.2000s", got, want)
	}
}

// assortedRequests are good, refused and odd requests.
func assortedRequests() []string {
	return slices.Concat(slices.Sorted(maps.Values(usualRequests())), oddRequests(), []string{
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

func TestTheDirectPathAndNetHTTPGiveTheSameResponses(t *testing.T) {
	both, read := startServerPair(t), request("POST", "/v1/resolve", okIDs)
	for _, text := range assortedRequests() {
		both.compare(t, read, text, read)
		both.compare(t, read+text+read)
	}
	for _, change := range []func(*testServer){
		func(f *testServer) { f.service.lost = true },
		func(f *testServer) { f.service.err = cloakroom.ErrDenied },
		func(f *testServer) { f.service.err = errors.New("unknown") },
		func(f *testServer) { f.service.panicNow = true },
		func(f *testServer) { f.service.panicNow, f.service.err = false, nil; f.server.DisableKeepAlives() },
		func(f *testServer) { f.server.maxRequests.Store(0) },
	} {
		change(both[0].srv)
		change(both[1].srv)
		both.compare(t, read, read)
		both.compare(t, request("GET", sub, ""), read)
	}
}

// A request's text inside a body or a header is not taken for a request, even if a packet starts with it and net/http's buffer is
// empty.
func TestTheDirectPathAndNetHTTPAgreeWhereverARequestIsSplit(t *testing.T) {
	both, get := startServerPair(t), request("GET", sub, "")
	text := request("POST", "/v1/resolve", okIDs) + "\r\n" + request("POST", "/v1/subjects", get) + "GET /livez HTTP/1.1\r\n" + get
	for i := range text {
		both.compare(t, text[:i], text[i:])
	}
	both.compare(t, strings.Split(text, "")...)
	both.compare(t, request("GET", "/livez", "")+"X", get)
}

// After a header with bare line feeds, the server used to take the second header's end for the first's. It then wiped the second
// request along with the first body.
func TestARequestBehindBareLineFeedsIsNotWiped(t *testing.T) {
	read := request("POST", "/v1/resolve", okIDs)
	if got := strings.Count(startServerPair(t)[0].exchange(strings.ReplaceAll(read, "\r\n", "\n")+read), "200 OK"); got != 2 {
		t.Errorf("%d of 2 requests were answered", got)
	}
}

func FuzzBothPaths(f *testing.F) {
	for _, text := range assortedRequests() {
		f.Add(text + "|" + request("GET", sub, ""))
	}
	// The paths may differ in how many empty lines they ignore before a request.
	emptyLines := regexp.MustCompile(`[\r\n]{5}`)
	both := startServerPair(f)
	f.Fuzz(func(t *testing.T, text string) {
		if len(text) > 8<<10 || emptyLines.MatchString(strings.ReplaceAll(text, "|", "")) {
			return
		}
		// net/http answers a trailing fragment of under four bytes only if it has seen no request before.
		both.compare(t, strings.Split(request("GET", "/livez", "")+"|"+text+"....", "|")...)
	})
}

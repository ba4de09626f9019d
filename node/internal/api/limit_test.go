package api

import (
	"bufio"
	"io"
	"net"
	"testing"
	"time"
)

// When the limits of a running server are lowered, work in progress continues and new work is refused.
func TestLoweredLimitsKeepOpenConnectionsAndRefuseNewOnes(t *testing.T) {
	f := startServer(t, &fakeService{})
	c := f.dial()
	r := bufio.NewReader(c)
	ask := func() testResponse {
		t.Helper()
		if _, err := io.WriteString(c, request("GET", sub, "")); err != nil {
			t.Fatal(err)
		}
		return readTestResponse(t, r, "GET")
	}
	if a := ask(); a.status != 200 {
		t.Fatalf("before: %d", a.status)
	}
	if err := f.server.Limit(Limits{Connections: 1, Requests: 2, Streams: 1, StreamsEach: 1}); err != nil {
		t.Fatal(err)
	}
	if a := ask(); a.status != 200 {
		t.Errorf("on the connection that was open: %d", a.status)
	}
	if a := f.raw(request("GET", "/livez", "")); a.status != 503 {
		t.Errorf("on one too many: %d", a.status)
	}
	if err := f.server.streams.enter("a"); err != nil {
		t.Error(err)
	}
	if err := f.server.streams.enter("b"); err == nil {
		t.Error("a second stream was let in")
	}
	f.server.streams.leave("a")
	if err := f.server.Limit(Limits{Connections: -1}); err == nil || f.server.maxConns != 1 {
		t.Errorf("a limit below zero: %v, %d places", err, f.server.maxConns)
	}
}

// After DisableKeepAlives, every response closes its connection. New connections are still served.
func TestResponsesCloseTheirConnectionAfterDisableKeepAlives(t *testing.T) {
	f := startServer(t, &fakeService{})
	if a := f.raw(request("GET", "/livez", "")); a.close {
		t.Fatal("closed before")
	}
	f.server.DisableKeepAlives()
	if a := f.raw(request("GET", "/livez", "")); a.status != 200 || !a.close {
		t.Errorf("after: %d, close %v", a.status, a.close)
	}
}

// Idle or unauthenticated connections used to keep callers out for as long as they were held open.
func TestUnauthenticatedConnectionsYieldToCallers(t *testing.T) {
	f := startServer(t, &fakeService{}, withLimits(func(l *Limits) { l.Connections = 2 }))
	ask := func(c net.Conn, path string) {
		t.Helper()
		io.WriteString(c, request("GET", path, ""))
		if a := readTestResponse(t, bufio.NewReader(c), "GET"); a.status != 200 {
			t.Errorf("%s: %d", path, a.status)
		}
	}
	known, stranger := f.dial(), f.dial()
	ask(known, sub)
	ask(stranger, "/livez")
	waitFor(t, "the stranger to be idle", func() bool {
		f.server.mu.Lock()
		defer f.server.mu.Unlock()
		return f.server.evictable(time.Now()) != nil
	})
	another := f.dial()
	ask(another, sub)
	if !closedSilently(stranger) {
		t.Error("the stranger is still there")
	}
	ask(known, sub)
	if a := readTestResponse(t, bufio.NewReader(f.dial()), "GET"); a.status != 503 {
		t.Errorf("one more beside two callers: %d", a.status)
	}
	if stats := f.server.Stats(); stats.Evicted != 1 || stats.Refused != 1 {
		t.Errorf("got %+v, want one connection evicted and one refused", stats)
	}
}

// A stalled handshake can be closed to make room for a caller.
func TestStalledHandshakeYieldsToCallers(t *testing.T) {
	f := startTLS(t, &fakeService{}, withLimits(func(l *Limits) { l.Connections, l.Header = 1, time.Minute }))
	raw, err := net.Dial("tcp", f.addr)
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	raw.Write([]byte{22, 3, 1})
	waitFor(t, "it to be heard", func() bool {
		f.server.mu.Lock()
		defer f.server.mu.Unlock()
		for c := range f.server.conns {
			return !anyUnread(c.socket.Conn)
		}
		return false
	})
	if a := f.raw(request("GET", sub, "")); a.status != 200 {
		t.Errorf("a caller beside it: %d", a.status)
	}
}

// A body that an unauthenticated client announced but never sent used to hold a request slot for five
// seconds. A few hundred of those per second blocked all callers.
func TestUnauthenticatedBodyIsNotAwaited(t *testing.T) {
	f := startServer(t, &fakeService{}, withLimits(func(l *Limits) { l.Requests, l.Stall = 1, time.Hour }))
	c := f.dial()
	io.WriteString(c, "POST /v1/resolve HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: 100\r\n\r\n")
	if a := readTestResponse(t, bufio.NewReader(c), "POST"); a.status != 401 || !a.close {
		t.Errorf("%d, close %v", a.status, a.close)
	}
}

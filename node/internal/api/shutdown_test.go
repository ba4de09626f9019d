package api

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"time"
)

// The server stops while callers are at every stage of their first request: in the kernel's backlog,
// accepted but silent, or half sent. Each gets one last response. A later caller is refused, and can
// go to another node at once.
func TestStopAnswersAcceptedConnections(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("connections that were not accepted are reset on this system")
	}
	listener := new(slowListener)
	patient := withLimits(func(l *Limits) { l.First, l.Header = time.Minute, time.Minute }) // the test machine may stall
	for _, way := range []struct {
		name  string
		start func(testing.TB, *fakeService, ...func(*Config)) *testServer
	}{{"plain", startServer}, {"TLS", startTLS}} {
		t.Run(way.name, func(t *testing.T) {
			testStop(t, way.start(t, &fakeService{fast: true}, patient, listener.replace), &listener.hold)
		})
	}
}

// slowListener is a listener whose Accept the test can delay.
type slowListener struct {
	*net.TCPListener
	hold sync.Mutex
}

func (l *slowListener) replace(cfg *Config) {
	l.TCPListener = cfg.Listener.(*net.TCPListener)
	cfg.Listener = l
}

func (l *slowListener) Accept() (net.Conn, error) {
	c, err := l.TCPListener.Accept()
	l.hold.Lock()
	defer l.hold.Unlock()
	return c, err
}

func testStop(t *testing.T, f *testServer, accepting *sync.Mutex) {
	ask := request("GET", sub, "")
	idle, quiet, halfway := f.dial(), f.dial(), f.dial()
	io.WriteString(idle, ask)
	if a := readTestResponse(t, bufio.NewReader(idle), "GET"); a.status != 200 || a.close {
		t.Fatalf("before: %d, close %v", a.status, a.close)
	}
	io.WriteString(halfway, ask[:20])
	waitFor(t, "three connections", func() bool { return f.server.Stats().Connections == 3 })

	accepting.Lock()
	release := sync.OnceFunc(accepting.Unlock)
	defer release()
	callers := map[string]net.Conn{"first in the queue": f.dial(), "second": f.dial(), "third": f.dial()}
	ended := make(chan error, 1)
	go func() { ended <- f.server.Close(context.Background()) }()
	waitFor(t, "new callers to be refused", func() bool {
		c, err := net.Dial("tcp", f.addr)
		if err == nil {
			c.Close()
		}
		return errors.Is(err, syscall.ECONNREFUSED)
	})
	release()

	io.WriteString(halfway, ask[20:])
	callers["accepted"] = quiet
	for _, c := range callers {
		go io.WriteString(c, ask)
	}
	callers["halfway"] = halfway
	for who, c := range callers {
		if a := readTestResponse(t, bufio.NewReader(c), "GET"); a.status != 200 || !a.close {
			t.Errorf("%s: %d, close %v", who, a.status, a.close)
		}
	}
	if !closedSilently(idle) {
		t.Error("a connection without a request is still open")
	}
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// splitWriteConn writes the first half of its input, and holds back the rest.
type splitWriteConn struct {
	net.Conn
	on   bool
	rest []byte
}

func (h *splitWriteConn) Write(p []byte) (int, error) {
	if !h.on {
		return h.Conn.Write(p)
	}
	half := len(p) / 2
	h.rest = bytes.Clone(p[half:])
	_, err := h.Conn.Write(p[:half])
	return len(p), err
}

// Half a TLS record yields no bytes of a request, so a stopping server used to treat the connection as
// idle.
func TestAStopWaitsForTheRestOfARecord(t *testing.T) {
	f := startTLS(t, new(fakeService), withLimits(func(l *Limits) { l.Header = time.Minute }))
	asks := func(c net.Conn) testResponse {
		t.Helper()
		return readTestResponse(t, bufio.NewReader(c), "GET")
	}
	raw, err := net.Dial("tcp", f.addr)
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	raw.SetDeadline(time.Now().Add(waitTimeout))
	way, idle := &splitWriteConn{Conn: raw}, f.dial()
	c := tls.Client(way, f.client)
	ask := request("GET", sub, "")
	for _, c := range []net.Conn{c, idle} {
		io.WriteString(c, ask)
		if a := asks(c); a.status != 200 || a.close {
			t.Fatalf("before: %d, close %v", a.status, a.close)
		}
	}
	way.on = true
	io.WriteString(c, ask)
	ended := make(chan error, 1)
	go func() { ended <- f.server.Close(context.Background()) }()
	if !closedSilently(idle) {
		t.Error("a connection without a request is still open")
	}
	raw.Write(way.rest)
	if a := asks(c); a.status != 200 || !a.close {
		t.Errorf("%d, close %v", a.status, a.close)
	}
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// The header timeout runs from the first byte, also during a shutdown. A client that sent only one
// byte used to delay the shutdown for as long as it liked.
func TestAStopIsNotHeldUpByOneByte(t *testing.T) {
	f := startServer(t, new(fakeService), withLimits(func(l *Limits) { l.Header = 50 * time.Millisecond }))
	c := f.dial()
	io.WriteString(c, request("GET", sub, ""))
	if a := readTestResponse(t, bufio.NewReader(c), "GET"); a.status != 200 {
		t.Fatalf("before: %d", a.status)
	}
	io.WriteString(c, "G")
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	if err := errors.Join(f.server.Close(ctx), ctx.Err()); err != nil {
		t.Error(err)
	}
}

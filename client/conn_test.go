package client

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"sync"
	"syscall"
	"testing"
)

func echoBody(w http.ResponseWriter, r *http.Request) {
	text, _ := io.ReadAll(r.Body)
	w.Write(text)
}

// clientOf returns a client with its own transport, and closes it and the server after the test.
func clientOf(t *testing.T, server *httptest.Server) *Client {
	t.Cleanup(server.Close)
	c, err := New(Config{Addr: server.URL, Retries: -1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	if server.TLS != nil {
		c.transport.TLSClientConfig.RootCAs = server.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs
	}
	return c
}

// mustEcho makes a write that is unsafe to repeat. With an empty text, it has no body.
func mustEcho(t *testing.T, c *Client, text string) {
	t.Helper()
	write := &call{verb: "write", method: http.MethodPatch, path: "/v1/subjects"}
	if text != "" {
		write.body = []byte(text)
	}
	answer, err := c.do(t.Context(), write)
	if err != nil || string(answer.body) != text {
		t.Fatalf("the body did not come back: %v", err)
	}
}

func TestACallersTraceGetsTheTCPConnection(t *testing.T) {
	c := clientOf(t, httptest.NewServer(http.HandlerFunc(echoBody)))
	var conn net.Conn
	trace := &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) { conn = got.Conn }}
	write := &call{verb: "write", method: http.MethodPatch, path: "/v1/subjects", body: []byte("text")}
	if _, err := c.do(httptrace.WithClientTrace(t.Context(), trace), write); err != nil {
		t.Fatal(err)
	}
	if _, ok := conn.(*net.TCPConn); !ok {
		t.Errorf("the trace got a %T, want a *net.TCPConn", conn)
	}
}

// spy records what the connections of a client send.
type spy struct {
	mu       sync.Mutex
	written  [][]byte // the memory itself, and not a copy
	failNext bool
}

type spiedConn struct {
	net.Conn
	spy *spy
}

func (c spiedConn) Write(p []byte) (int, error) {
	c.spy.mu.Lock()
	defer c.spy.mu.Unlock()
	if c.spy.failNext {
		c.spy.failNext = false
		return 0, syscall.EPIPE
	}
	c.spy.written = append(c.spy.written, p)
	return c.Conn.Write(p)
}

func spiedClient(t *testing.T) (*Client, *spy) {
	c, s := clientOf(t, httptest.NewServer(http.HandlerFunc(echoBody))), new(spy)
	c.transport.DialContext = dialJoining(func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		return spiedConn{conn, s}, err
	})
	return c, s
}

func TestAConnectionKeepsNoValue(t *testing.T) {
	const value = "Ada Lovelace"
	c, s := spiedClient(t)
	mustEcho(t, c, "") // is sent straight from the buffer of net/http
	mustEcho(t, c, value)
	c.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.written) != 4 {
		t.Fatalf("got %d writes, want a request, an empty write, a header and a body", len(s.written))
	}
	buffer, header := s.written[0], s.written[2]
	if bytes.Contains(buffer[:cap(buffer)], []byte(value)) {
		t.Error("the value is in the buffer of net/http")
	}
	if len(bytes.Trim(header[:cap(header)], "\x00")) > 0 {
		t.Error("the copy of the header is not wiped")
	}
}

func TestAWriteLeavesABrokenConnectionBeforeItIsSent(t *testing.T) {
	c, s := spiedClient(t)
	mustEcho(t, c, "first")
	s.mu.Lock()
	s.failNext = true
	s.mu.Unlock()
	mustEcho(t, c, "second")
}

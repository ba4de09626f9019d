package api

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// bufferListener remembers the buffers that crypto/tls writes from, and looks
// for answers in them.
type bufferListener struct {
	net.Listener
	mu      sync.Mutex
	buffers map[*byte][]byte
}

type bufferConn struct {
	net.Conn
	at *bufferListener
}

func (l *bufferListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return &bufferConn{c, l}, err
}

func (c *bufferConn) Write(p []byte) (int, error) {
	c.at.mu.Lock()
	c.at.buffers[&p[0]] = p[:cap(p)]
	c.at.mu.Unlock()
	return c.Conn.Write(p)
}

// contains reports whether one of the buffers contains text.
func (l *bufferListener) contains(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, buffer := range l.buffers {
		if bytes.Contains(buffer, []byte(text)) {
			return true
		}
	}
	return false
}

// crypto/tls shares one pool of buffers among all connections, and a TLS 1.2 response adds a buffer of
// exactly its length. A slightly shorter TLS 1.3 response used to stay in that buffer as plaintext.
func TestTLS12ClientsCauseNoPlaintextToRemainInSharedTLSBuffers(t *testing.T) {
	l := &bufferListener{buffers: map[*byte][]byte{}}
	f := startTLS(t, new(fakeService), func(c *Config) {
		l.Listener, c.Listener = c.Listener, l
		c.Fixed = func(_, path string) []byte {
			n, _ := strconv.Atoi(path[1:])
			return []byte(strings.Repeat("x", n))
		}
	})
	get := func(c net.Conn, r *bufio.Reader, n int) {
		t.Helper()
		if _, err := io.WriteString(c, request("GET", "/"+strconv.Itoa(n), "")); err != nil {
			t.Fatal(err)
		}
		if a := readTestResponse(t, r, "GET"); len(a.body) != n {
			t.Fatalf("%d bytes of %d", len(a.body), n)
		}
	}
	now := f.dial()
	f.client = f.client.Clone()
	f.client.MaxVersion = tls.VersionTLS12
	old := f.dial()
	fromNow, fromOld := bufio.NewReader(now), bufio.NewReader(old)
	for n := 400; n < 17_000; n += 97 {
		get(old, fromOld, n)
		get(now, fromNow, n+10)
		if l.contains(strings.Repeat("x", 64)) {
			t.Fatalf("an answer of %d bytes was left behind in clear", n+10)
		}
	}
	// The server uses these buffers when it closes. Another request orders that use after the test's last inspection.
	get(old, fromOld, 1)
	get(now, fromNow, 1)
}

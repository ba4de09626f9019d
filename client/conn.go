package client

import (
	"context"
	"crypto/tls"
	"net"
	"net/http/httptrace"
	"sync/atomic"
)

// joiningConn sends the header of a request together with its body, so the node wakes up once. That saves a write
// about 10 µs. net/http does so itself for a [bytes.Reader], but the values then stay in the connection's buffer.
type joiningConn struct {
	net.Conn
	inHeader atomic.Bool // a body will follow, and net/http has not begun to read it
	header   []byte      // what Write has held back
}

type dialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// dialJoining makes each connection of dial a [joiningConn].
func dialJoining(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return &joiningConn{Conn: conn}, nil
	}
}

// withGotConn returns a context whose requests pass their connection to gotConn.
// The caller's own trace gets the connection without the [joiningConn] around it.
func withGotConn(ctx context.Context, gotConn func(net.Conn)) context.Context {
	trace := new(httptrace.ClientTrace)
	ctx = httptrace.WithClientTrace(ctx, trace) // copies the caller's hooks into trace
	callersHook := trace.GotConn
	trace.GotConn = func(got httptrace.GotConnInfo) {
		gotConn(got.Conn)
		if callersHook == nil {
			return
		}
		if joining, ok := got.Conn.(*joiningConn); ok {
			got.Conn = joining.Conn
		}
		callersHook(got)
	}
	return ctx
}

// joinHeader makes conn hold the header back until b is read. It does nothing for the caller's own transport.
func (b *body) joinHeader(conn net.Conn) {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	if joining, ok := conn.(*joiningConn); ok {
		joining.inHeader.Store(true)
		b.conn = joining
	}
}

func (c *joiningConn) Write(p []byte) (int, error) {
	if c.inHeader.Load() {
		// An empty write sends nothing, but fails on a broken connection.
		// net/http then knows that it may repeat the request.
		if _, err := c.Conn.Write(nil); err != nil {
			return 0, err
		}
		c.header = append(c.header, p...)
		return len(p), nil
	}
	if len(c.header) == 0 {
		return c.Conn.Write(p)
	}
	held := len(c.header)
	both := net.Buffers{c.header, p} // one system call, and no copy of p
	n, err := both.WriteTo(c.Conn)
	clear(c.header) // it has the token
	c.header = c.header[:0]
	return max(int(n)-held, 0), err
}

package operator

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"time"

	"cloakroom/internal/httpspec"
	"cloakroom/internal/plainhttp"
	"cloakroom/internal/tlsrecord"
	"cloakroom/node/internal/bearer"
)

// connKey is the context key for a request's connection.
type connKey struct{}

// conn is the connection that net/http uses, above TLS if there is TLS. It wipes bearer tokens and shares
// from the buffers of net/http and crypto/tls. Only the goroutine that serves the connection may call its
// methods, except for Close.
type conn struct {
	net.Conn // slot, or a tlsrecord.Conn above it
	slot     *limitedConn
	below    *tlsrecord.Reader // nil without TLS
	token    bearer.Guard
	framing  httpspec.Framing
	reader   []byte // net/http's read buffer, learnt at the first Read
	secret   []byte // what the next ReadFrom writes
	serving  bool   // the request has reached the handler
	dead     bool   // nothing more is read
}

func baseConn(c net.Conn) *conn {
	if secure, ok := c.(secureConn); ok {
		return secure.conn
	}
	return c.(*conn)
}

// Read clears p before it blocks, so that an idle connection holds no old request.
func (c *conn) Read(p []byte) (int, error) {
	switch {
	case c.reader == nil:
		c.reader = p[:cap(p)]
	case httpspec.IsBackgroundRead(p, c.reader):
		return 0, nil
	}
	if c.dead {
		return 0, io.EOF
	}
	clear(p)
	n, err := c.Conn.Read(p)
	c.framing.Scan(p[:n])
	c.token.Hide(p[:n])
	return n, err
}

// Write wipes the input if net/http refuses the request itself, because its body may be a share.
func (c *conn) Write(p []byte) (int, error) {
	if !c.serving {
		c.stopReading()
	}
	if c.below == nil {
		return c.Conn.Write(p)
	}
	return tlsrecord.Write(c.Conn, p)
}

// ReadFrom writes c.secret straight to the connection, bypassing the buffers of net/http. It ignores its argument, because
// net/http may wrap that reader, and reading the secret from it would then leave a copy on the heap.
func (c *conn) ReadFrom(io.Reader) (int64, error) {
	if c.secret == nil {
		return 0, errors.New("only an answer with a token is written this way")
	}
	n, err := c.Write(c.secret)
	c.secret = nil
	return int64(n), err
}

// stopReading wipes the read buffers, and makes further reads return io.EOF.
func (c *conn) stopReading() {
	c.dead = true
	clear(c.reader)
	if c.below != nil {
		c.below.Wipe()
	}
}

// onState wipes the remains of a request. After a close it must not touch net/http's buffer, which may
// serve another connection by then.
func onState(wrapped net.Conn, state http.ConnState) {
	c := baseConn(wrapped)
	if state == http.StateIdle || state == http.StateClosed {
		c.token.Reset()
		c.serving = false
	}
	if state == http.StateClosed && c.below != nil {
		c.below.Wipe()
	}
}

// secureConn is a conn above TLS.
type secureConn struct {
	*conn
	tls *tlsrecord.Conn
}

// ConnectionState performs the TLS handshake and returns its state. net/http calls it before it serves the
// connection. After a failed handshake, the first Read fails too.
func (c secureConn) ConnectionState() tls.ConnectionState {
	c.SetDeadline(time.Now().Add(headerTimeout)) // if this fails, so does the handshake
	if err := c.tls.Handshake(); err != nil {
		plainhttp.Refuse(err)
		c.below.WipeAhead()
		c.stopReading()
	}
	c.SetDeadline(time.Time{})
	return c.tls.ConnectionState()
}

// CloseWrite shuts down the writing side of the connection.
func (c secureConn) CloseWrite() error { return c.tls.CloseWrite() }

// listener applies the connection limits, and wraps each accepted connection in a conn.
type listener struct {
	net.Listener
	tls     *tls.Config
	limiter *connLimiter
}

func newListener(cfg Config) *listener {
	d := &listener{Listener: cfg.Listener, tls: cfg.TLS,
		limiter: &connLimiter{maxTotal: cfg.Limits.Connections, maxPerOrigin: cfg.Limits.Each, origin: cfg.Origin, shed: cfg.Shed}}
	if d.tls != nil {
		d.tls = d.tls.Clone()
		d.tls.NextProtos = []string{"http/1.1"}
		d.tls.MinVersion = tls.VersionTLS13
		d.tls.DynamicRecordSizingDisabled = true // tlsrecord chooses the record sizes
	}
	return d
}

// Accept returns the next connection that the limits allow.
func (d *listener) Accept() (net.Conn, error) {
	for {
		raw, err := d.Listener.Accept()
		if err != nil {
			return nil, err
		}
		slot := d.limiter.admit(raw)
		if slot == nil {
			continue
		}
		if d.tls == nil {
			return &conn{Conn: slot, slot: slot}, nil
		}
		below := &tlsrecord.Reader{Conn: slot}
		secure := &tlsrecord.Conn{Conn: tls.Server(below, d.tls)}
		return secureConn{&conn{Conn: secure, slot: slot, below: below}, secure}, nil
	}
}

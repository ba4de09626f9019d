package api

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"time"

	"cloakroom/internal/httpspec"
	"cloakroom/internal/plainhttp"
	"cloakroom/internal/tlsrecord"
	"cloakroom/node/internal/bearer"
)

var errNotGuarded = errors.New("only a guarded payload is written")

// conn is the connection that net/http sees, above TLS if there is TLS. It wipes net/http's read and write
// buffers, and writes a guarded reply together with its header.
//
// Only the goroutine that serves the connection may use it, except for Close and the atomic fields.
type conn struct {
	net.Conn                   // a socket, or a tlsrecord.Conn
	records  *tlsrecord.Reader // sits between socket and TLS; nil without TLS
	tls12    bool              // the connection uses TLS 1.2
	socket   *socket           // the lowest layer
	server   *Server
	token    bearer.Guard
	framing  httpspec.Framing
	direct   direct
	phase    phase

	reader   []byte // net/http's read buffer, captured at the first Read
	header   int    // length of the request's header, 0: not known
	received int    // bytes handed to net/http since the header began
	drained  bool   // the last Read emptied the plaintext buffer of TLS
	serving  bool   // a handler runs
	dead     bool   // nothing more is read

	maxAge    time.Duration
	pipelined bool // a request has come before the last answer, so ending the connection could lose one

	hold    bool // hold back the next small write, which is a header
	held    []byte
	heldBuf [headroom]byte
	payload []byte // what the next ReadFrom writes

	closeAfter    atomic.Int64  // Server.Close waits until ±this socket.in time: >0 for a request, <0 for its header; 0: serving
	authenticated atomic.Bool   // the last bearer token was valid
	principal     atomic.Uint64 // hash of the name of that token's principal
	idleSince     atomic.Int64  // socket.in time of the last reply; 0: there was none
	linger        atomic.Bool   // input is unread: drain it, so that the client can read the reply
	closed        atomic.Bool
}

// phase tracks whether net/http is between two requests. An empty buffer does not prove that, because net/http
// may have parsed the first lines of a pipelined request. But net/http always replaces the idle deadline with
// the header deadline before it takes a byte from its buffer.
type phase uint8

const (
	inRequest  phase = iota
	turnedIdle       // net/http has finished a request
	awaiting         // net/http has set the idle deadline, and done nothing else
)

// SetReadDeadline sets the deadline and advances the phase.
func (c *conn) SetReadDeadline(t time.Time) error {
	if c.phase == turnedIdle {
		c.phase = awaiting
	} else {
		c.phase = inRequest
	}
	return c.Conn.SetReadDeadline(t)
}

// Read clears p before it waits, so that an idle connection does not retain the previous body. A failed Read
// clears net/http's whole buffer, because net/http returns it to a pool before it closes the connection.
//
// Between two requests, Read serves plain requests on the direct path. net/http never sees them.
func (c *conn) Read(p []byte) (n int, err error) {
	if c.reader == nil {
		c.reader, c.phase = p[:cap(p)], awaiting
	} else if httpspec.IsBackgroundRead(p, c.reader) {
		return 0, nil
	}
	if c.dead {
		return 0, io.EOF
	}
	clear(p)
	between := c.phase == awaiting && len(p) == len(c.reader)
	c.phase = inRequest
	if between && c.server.direct {
		n, err = c.direct.serve()
	} else {
		n, err = c.receive(p)
	}
	c.framing.Scan(p[:n])
	c.token.Hide(p[:n])
	c.count(p, n)
	if n > 0 {
		c.requestStarted()
	}
	if n == 0 && err != nil {
		c.wipe()
	}
	return n, err
}

// receive reads from the socket, or from TLS.
func (c *conn) receive(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.drained = n < len(p)
	return n, err
}

// longAgo is a value of conn.closeAfter in the past: Close does not wait for a further request on a connection
// that has already had a reply.
const longAgo = 1

// awaitFirst makes [Server.Close] wait up to Limits.First for the connection's first request.
func (c *conn) awaitFirst() {
	c.closeAfter.Store(c.socket.in(c.server.limits.First))
}

// requestStarted makes [Server.Close] wait up to Limits.Header for the rest of the request's header.
func (c *conn) requestStarted() {
	if c.closeAfter.Load() > 0 {
		c.closeAfter.Store(-c.socket.in(c.server.limits.Header))
	}
}

// requestReceived makes [Server.Close] wait for the reply.
func (c *conn) requestReceived() {
	if c.closeAfter.Load() != 0 {
		c.closeAfter.Store(0)
	}
}

// replied records that the connection has waited for another request since at.
func (c *conn) replied(at time.Time) {
	c.idleSince.Store(c.socket.since(at))
	c.closeAfter.Store(longAgo)
}

// idle reports whether [Server.Close] may close the connection: no reply is owed, the wait for a request is
// over, and no input is unread.
func (c *conn) idle() bool {
	until := c.closeAfter.Load()
	until = max(until, -until)
	return until != 0 && until < c.socket.since(time.Now()) && !anyUnread(c.socket.Conn)
}

// Gone implements [Client].
func (c *conn) Gone() bool { return hungUp(c.socket.Conn) }

// count records the bytes of a Read, so that bodyRead knows whether net/http's buffer holds part of another
// request.
func (c *conn) count(p []byte, n int) {
	if c.serving {
		c.received += n
		return
	}
	c.received, c.header = n, 0
	if n > 0 && &p[0] == &c.reader[0] { // the buffer was empty
		c.header = headerLength(p[:n])
	}
}

// headerLength returns the length of text up to and including its first empty line, or 0. Like net/http, it
// accepts lines that end without CR.
func headerLength(text []byte) (n int) {
	for line := range bytes.Lines(text) {
		if n += len(line); string(line) == "\r\n" || string(line) == "\n" {
			return n
		}
	}
	return 0
}

// bodyRead wipes the buffers of net/http and crypto/tls after a body of that length was copied out. If the
// client has already sent more, it leaves the wiping to the next Read.
func (c *conn) bodyRead(length int) {
	if c.header == 0 || c.received != c.header+length || !c.drained {
		return
	}
	clear(c.reader)
	if c.records != nil {
		c.records.Wipe()
	}
}

// Write writes p, a buffer of net/http, and clears it. A write while no handler runs means that net/http is
// refusing the request itself and will close the connection. Write then wipes the input and stops reading.
func (c *conn) Write(p []byte) (int, error) {
	if c.hold && len(c.held) == 0 && len(p) <= len(c.heldBuf) {
		c.held = append(c.heldBuf[:0], p...)
		clear(p) // the Location header may contain a pseudonym
		return len(p), nil
	}
	if err := c.flush(); err != nil {
		return 0, err
	}
	if !c.serving {
		c.stopReading()
	}
	n, err := c.write(p)
	clear(p)
	return n, err
}

// flush writes a header that was held back.
func (c *conn) flush() error {
	if len(c.held) == 0 {
		return nil
	}
	_, err := c.write(c.held)
	clear(c.held)
	c.held = nil
	return err
}

// write writes p. Over TLS 1.3, p may contain values only if it is padded to a safe length (padding.go).
func (c *conn) write(p []byte) (int, error) {
	switch {
	case c.records == nil:
		return c.Conn.Write(p)
	case c.tls12:
		return tlsrecord.WriteOld(c.Conn, p)
	}
	return tlsrecord.Write(c.Conn, p)
}

// ReadFrom writes c.payload, so that net/http counts the content without seeing it. It ignores its source, which
// net/http may wrap.
func (c *conn) ReadFrom(io.Reader) (int64, error) {
	payload := c.payload
	if payload == nil {
		return 0, errNotGuarded
	}
	c.payload = nil
	return c.writePayload(payload)
}

// writePayload copies the held header into the headroom of a payload, and writes both with one write, straight from
// guarded memory. It returns the length of the content.
func (c *conn) writePayload(payload []byte) (int64, error) {
	if c.records != nil && !c.tls12 && len(c.held) > 0 {
		n := tlsrecord.More(len(c.held)+len(payload)-headroom, len(paddingHeader))
		if n > 0 && len(c.held)+n <= headroom {
			c.held = appendPadding(c.held, n)
		}
	}
	start := headroom - len(c.held)
	copy(payload[start:], c.held)
	clear(c.held)
	c.held = nil
	n, err := c.write(payload[start:])
	return max(0, int64(n-headroom+start)), err
}

// wipe clears the input buffers of net/http and crypto/tls. Nothing may be parsed from them afterwards.
func (c *conn) wipe() {
	clear(c.reader)
	if c.socket != nil {
		c.socket.readAhead.drop()
	}
	if c.records != nil {
		c.records.Wipe()
	}
}

// stopReading wipes the input and makes every later Read return io.EOF.
func (c *conn) stopReading() {
	c.dead = true
	c.wipe()
}

// CloseWrite lets net/http end our side before it closes.
func (c *conn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}

// Close closes the connection, once. It does not touch net/http's buffer, which may already belong to another
// connection.
func (c *conn) Close() error {
	if c.closed.Swap(true) {
		return net.ErrClosed
	}
	if c.linger.Load() && !c.server.closing.Load() {
		c.drainInput()
	}
	c.server.removeConn(c)
	return c.Conn.Close()
}

// drainInput discards input, so that the client can finish sending a refused body and read the reply. Only an
// authenticated caller gets more than a moment, and only until the server stops.
func (c *conn) drainInput() {
	if c.CloseWrite() == nil {
		httpspec.Drain(c.socket.Conn, func() bool { return c.authenticated.Load() && c.server.ending.Err() == nil })
	}
}

// secureConn is a conn above TLS.
type secureConn struct {
	*conn
	tls *tlsrecord.Conn
}

// ConnectionState performs the TLS handshake. net/http calls it when it starts to serve the connection. A failed
// handshake also fails the first Read. Handlers must not rely on Request.TLS, which the direct path does not set.
func (c secureConn) ConnectionState() tls.ConnectionState {
	c.SetDeadline(time.Now().Add(c.server.limits.Header)) // a socket never fails here
	c.requestStarted()                                    // Close also waits for the handshake
	if err := c.tls.Handshake(); err != nil {
		plainhttp.Refuse(err)
		c.records.WipeAhead()
		c.wipe()
	}
	c.SetDeadline(time.Time{}) // a socket never fails here
	c.awaitFirst()
	state := c.tls.ConnectionState()
	c.tls12 = state.Version < tls.VersionTLS13
	return state
}

package api

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/internal/bearer"
	"cloakroom/internal/httpspec"
	"cloakroom/internal/tlsrecord"
)

var errNotGuarded = errors.New("only a guarded payload is written")

// conn is a connection as net/http sees it, above TLS if there is TLS. It
// wipes the buffers that net/http reads into and writes from, and writes a
// guarded reply together with its header.
//
// All but Close is for the goroutine that serves the connection.
type conn struct {
	net.Conn                   // a socket, or a tls.Conn
	below    *tlsrecord.Reader // below TLS, or nil
	old      bool              // TLS 1.2
	socket   *socket           // at the bottom
	server   *Server
	token    bearer.Guard
	framing  httpspec.Framing
	direct   direct
	phase    phase

	reader  []byte // net/http's read buffer, learnt at the first Read
	header  int    // length of the request's header, 0: not known
	came    int    // bytes handed to net/http since the header began
	drained bool   // the last Read took all that TLS had opened
	serving bool   // a handler runs
	dead    bool   // nothing more is read

	hold bool // keep the next small write back: it is a header
	held []byte
	room [headroom]byte

	until  atomic.Int64 // how long the server's end waits for a request, as socket counts; 0: one is under way; below 0: one has begun
	known  atomic.Bool  // the last token on it was a caller's
	linger atomic.Bool  // unread input is left: let the client read our answer
	closed atomic.Bool
}

// phase says whether net/http is between two requests. An empty buffer does not prove that:
// net/http may have parsed the first lines of a pipelined request. But it replaces the idle
// deadline by that of the header before it takes a byte from its buffer.
type phase uint8

const (
	inRequest  phase = iota
	turnedIdle       // it has finished a request
	awaiting         // it has set the idle deadline, and done nothing else
)

// SetReadDeadline also follows the phase.
func (c *conn) SetReadDeadline(t time.Time) error {
	if c.phase == turnedIdle {
		c.phase = awaiting
	} else {
		c.phase = inRequest
	}
	return c.Conn.SetReadDeadline(t)
}

// payload is a reply in guarded memory: content with headroom in front. It is
// handed through net/http, which must see an io.Reader, to conn.ReadFrom.
type payload struct{ buf []byte }

// Read refuses: the content never passes through a buffer of somebody else.
func (*payload) Read([]byte) (int, error) { return 0, errNotGuarded }

// Read clears p before it waits, so that a connection that is kept alive does
// not hold the body before. A failed Read clears all of net/http's buffer,
// since net/http puts it back into a pool before it closes the connection.
//
// Between two requests, Read answers plain reads itself. net/http never sees them.
func (c *conn) Read(p []byte) (n int, err error) {
	if c.reader == nil {
		c.reader, c.phase = p[:cap(p)], awaiting
	} else if c.isWatch(p) {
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
		c.begun()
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

// longAgo is until when a request is waited for on a connection that was
// answered before.
const longAgo = 1

// awaitFirst has the end of the server wait for a first request.
func (c *conn) awaitFirst() {
	c.until.Store(c.socket.in(c.server.limits.First))
}

// begun has the end of the server wait for the rest of a request, for as long as
// its header may take.
func (c *conn) begun() {
	if c.until.Load() > 0 {
		c.until.Store(-c.socket.in(c.server.limits.Header))
	}
}

// asked has the end of the server wait for an answer.
func (c *conn) asked() {
	if c.until.Load() != 0 {
		c.until.Store(0)
	}
}

// silent reports whether nobody is owed an answer on the connection, nor asks
// for one this moment.
func (c *conn) silent() bool {
	until := c.until.Load()
	until = max(until, -until)
	return until != 0 && until < c.socket.since(time.Now()) && !anyUnread(c.socket.Conn)
}

// count keeps account of a Read, so that bodyRead knows whether net/http's
// buffer holds anything of another request.
func (c *conn) count(p []byte, n int) {
	if c.serving {
		c.came += n
		return
	}
	c.came, c.header = n, 0
	if n > 0 && &p[0] == &c.reader[0] { // the buffer was empty
		c.header = headerLength(p[:n])
	}
}

// headerLength returns the length of text up to and with its first empty line, or 0.
// Like net/http, it accepts lines that end without CR.
func headerLength(text []byte) (n int) {
	for line := range bytes.Lines(text) {
		if n += len(line); string(line) == "\r\n" || string(line) == "\n" {
			return n
		}
	}
	return 0
}

// bodyRead wipes what a body of that length left in net/http's buffer and in
// that of crypto/tls, once all of it was copied out, unless the client sent
// more behind it: then the next Read wipes it.
func (c *conn) bodyRead(length int) {
	if c.header == 0 || c.came != c.header+length || !c.drained {
		return
	}
	clear(c.reader)
	if c.below != nil {
		c.below.Wipe()
	}
}

// isWatch reports whether p is the one byte that net/http reads beside the
// handler to learn early that the client went away. Answered with nothing at
// once, it costs no system call and no wake-up; a request is bounded by its
// deadline instead. The last byte of net/http's read buffer is another matter.
func (c *conn) isWatch(p []byte) bool {
	return len(p) == 1 && cap(p) == 1 && &p[0] != &c.reader[len(c.reader)-1]
}

// Write clears p, a buffer of net/http, after it was written. A write while no
// handler runs means that net/http refuses the request by itself and closes:
// then what it has read is wiped, and no more is read.
func (c *conn) Write(p []byte) (int, error) {
	if c.hold && len(c.held) == 0 && len(p) <= len(c.room) {
		c.held = append(c.room[:0], p...)
		clear(p) // Location names a pseudonym
		return len(p), nil
	}
	if err := c.flush(); err != nil {
		return 0, err
	}
	if !c.serving {
		c.retire()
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

// write writes p, in which no value is unless TLS leaves none behind.
func (c *conn) write(p []byte) (int, error) {
	switch {
	case c.below == nil:
		return c.Conn.Write(p)
	case c.old:
		return tlsrecord.WriteOld(c.Conn, p)
	}
	return tlsrecord.Write(c.Conn, p)
}

// ReadFrom writes a payload, the held header copied into its headroom, in one
// write straight from guarded memory. It returns the length of the content.
func (c *conn) ReadFrom(src io.Reader) (int64, error) {
	body, ok := src.(*payload)
	if !ok {
		return 0, errNotGuarded
	}
	if c.below != nil && !c.old && len(c.held) > 0 {
		n := tlsrecord.More(len(c.held)+len(body.buf)-headroom, len(paddingHeader))
		if n > 0 && len(c.held)+n <= headroom {
			c.held = appendPadding(c.held, n)
		}
	}
	start := headroom - len(c.held)
	copy(body.buf[start:], c.held)
	clear(c.held)
	c.held = nil
	n, err := c.write(body.buf[start:])
	return max(0, int64(n-headroom+start)), err
}

// wipe clears what net/http and crypto/tls hold of the input. Nothing may be
// parsed from it afterwards.
func (c *conn) wipe() {
	clear(c.reader)
	if c.socket != nil {
		c.socket.ahead.drop()
	}
	if c.below != nil {
		c.below.Wipe()
	}
}

// retire ends the reading: this was the connection's last request.
func (c *conn) retire() {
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

// Close closes the connection, once. It does not touch net/http's buffer,
// which may serve another connection by now.
func (c *conn) Close() error {
	if c.closed.Swap(true) {
		return net.ErrClosed
	}
	if c.linger.Load() && !c.server.closing.Load() {
		c.drainAway()
	}
	c.server.forget(c)
	return c.Conn.Close()
}

// drainAway lets the client finish a body that was refused. Only a caller with a
// token gets more than a moment, and only until the server stops.
func (c *conn) drainAway() {
	if c.CloseWrite() == nil {
		httpspec.Drain(c.socket.Conn, func() bool { return c.known.Load() && c.server.ending.Err() == nil })
	}
}

// secureConn is a conn above TLS.
type secureConn struct {
	*conn
	tls *tls.Conn
}

// ConnectionState is asked by net/http when it begins to serve the connection;
// it shakes hands first. A failed handshake fails the first Read as well.
// No handler may rely on Request.TLS, because the direct path does not set it.
func (c secureConn) ConnectionState() tls.ConnectionState {
	c.SetDeadline(time.Now().Add(c.server.limits.Header)) //nolint:errcheck // as in socket
	c.begun()                                             // a stop waits for the handshake, too
	if err := c.tls.Handshake(); err != nil {
		cloakroom.TellTLS(err)
		c.wipe()
	}
	c.SetDeadline(time.Time{}) //nolint:errcheck // as in socket
	c.awaitFirst()
	state := c.tls.ConnectionState()
	c.old = state.Version < tls.VersionTLS13
	return state
}

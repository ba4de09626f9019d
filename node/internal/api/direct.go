package api

import (
	"context"
	"io"
	"net/http"
	"runtime"
	"time"
)

// maxStray is how many bytes of CR and LF net/http ignores after a POST (RFC 9112, 2.2).
const maxStray = 4

// yieldEvery is how many requests a connection may have answered in a row while no other is in flight.
const yieldEvery = 16

// direct serves plain requests (those that [head] accepts) without net/http, while net/http waits in
// [conn.Read] for the next request. It borrows net/http's empty read buffer, and also acts as the request's body.
type direct struct {
	conn   *conn
	remote string
	unread []byte // within conn.reader, which is zero everywhere else
	left   int    // bytes of the body that the exchange has not read
	stray  int    // bytes of CR and LF that may still be ignored
}

// serve answers requests until it meets one that is not a plain request. It moves the unread bytes to the start of
// net/http's buffer, and returns their number.
func (d *direct) serve() (int, error) {
	c, s := d.conn, d.conn.server
	if remote := c.RemoteAddr(); d.remote == "" && remote != nil {
		d.remote = remote.String()
	}
	for served := false; ; served = true {
		if err := d.await(); err != nil && !served {
			return 0, err
		} else if err != nil || s.closing.Load() {
			return 0, io.EOF // net/http may still wait for its first request, and would answer other errors with 400
		}
		c.requestStarted()
		ended, ok := d.answer()
		if !ok {
			if served {
				c.socket.readWithin(s.limits.Header)
			}
			return d.handOver(), nil
		}
		if c.dead || d.left > 0 {
			c.stopReading()
			return 0, io.EOF
		}
		// Yield if other requests are running. The client's next request usually arrives meanwhile, which saves an empty read and
		// a wait. Also yield now and then if requests come back to back, so that no connection keeps the processor. Each yield wakes
		// another thread.
		c.socket.readAhead.streak++
		if s.inFlight.Load() > 0 || c.socket.readAhead.streak%yieldEvery == 0 {
			runtime.Gosched()
		}
		c.socket.SetWriteDeadline(time.Time{})             // a socket never fails here
		c.socket.SetReadDeadline(ended.Add(s.limits.Idle)) // a socket never fails here
		c.replied(ended)
	}
}

// await waits for the first bytes of a request.
func (d *direct) await() error {
	for {
		switch {
		case len(d.unread) == 0:
			n, err := d.receive(d.conn.reader)
			d.unread = d.conn.reader[:n]
			if err != nil {
				return err
			}
		case d.stray > 0 && (d.unread[0] == '\r' || d.unread[0] == '\n'):
			d.stray--
			d.consume(1)
		default:
			d.stray = 0
			return nil
		}
	}
}

// answer serves the next request if it is a plain request, and returns when it ended.
func (d *direct) answer() (ended time.Time, ok bool) {
	s := d.conn.server
	x := s.exchanges.Get().(*exchange)
	if ok = x.head.parse(d.unread); ok {
		d.run(x)
	}
	x.head.wipe()
	ended = x.ended
	s.exchanges.Put(x)
	return ended, ok
}

// run serves the request whose head x has parsed.
func (d *direct) run(x *exchange) {
	c := d.conn
	d.consume(x.head.length)
	r := &x.head.request
	r.RemoteAddr, r.Body = d.remote, http.NoBody
	d.left = int(r.ContentLength)
	if d.left > 0 {
		r.Body, d.stray = d, maxStray
	}
	x.arrived = d.left <= len(d.unread)
	if x.directCtx == nil || x.directCtx.waitedFor() {
		x.directCtx = &deadline{parent: context.Background()}
	}
	c.header = 0 // conn.bodyRead has nothing to wipe
	x.run(c, r, x.directCtx)
	r.Body = nil
	clear(x.directHeader)
}

// handOver moves the unread bytes to the start of net/http's buffer, and returns their number.
func (d *direct) handOver() int {
	buf, n := d.conn.reader, len(d.unread)
	if &d.unread[0] != &buf[0] {
		copy(buf, d.unread)
		clear(buf[n:])
	}
	d.unread = nil
	return n
}

// receive reads from the connection, and wipes the buffer of crypto/tls once it is empty.
func (d *direct) receive(p []byte) (int, error) {
	c := d.conn
	n, err := c.receive(p)
	if n == 0 {
		return 0, err
	}
	if c.records != nil && c.drained {
		c.records.Wipe()
	}
	return n, nil // the next read repeats an error
}

// consume wipes the next n unread bytes.
func (d *direct) consume(n int) {
	clear(d.unread[:n])
	d.unread = d.unread[n:]
}

// Read reads the body. Like that of net/http, it returns io.EOF with the last bytes.
func (d *direct) Read(p []byte) (n int, err error) {
	buf := d.conn.reader
	switch p = p[:min(len(p), d.left)]; {
	case len(p) == 0:
	case len(d.unread) == 0 && len(p) >= len(buf):
		n, err = d.receive(p)
	default:
		if len(d.unread) == 0 {
			n, err = d.receive(buf)
			d.unread = buf[:n]
		}
		n = copy(p, d.unread)
		d.consume(n)
	}
	switch d.left -= n; {
	case d.left == 0:
		return n, io.EOF
	case err == io.EOF:
		return n, io.ErrUnexpectedEOF
	}
	return n, err
}

// Close does nothing.
func (*direct) Close() error { return nil }

package simnet

import (
	"io"
	"net"
	"os"
	"syscall"
	"time"
)

// addr is host:port.
type addr string

func (a addr) Network() string { return "sim" }
func (a addr) String() string  { return string(a) }

// Conn is one end of a connection. Its deadlines follow the fake clock of testing/synctest.
type Conn struct {
	net           *Net
	host          *Host // the host of this end
	peer          *Conn
	in, out       *half
	local, remote addr

	// Net.mu guards the rest.
	err             error // why this end is closed
	readBy, writeBy time.Time
	lost, sentReset bool
}

// Read implements net.Conn. It returns [io.EOF] after the peer has closed the connection.
func (c *Conn) Read(p []byte) (int, error) {
	n := c.net
	n.mu.Lock()
	defer n.mu.Unlock()
	for {
		if err := c.unusable(c.readBy); err != nil {
			return 0, c.fault("read", err)
		}
		got, end, again := c.in.take(p)
		switch {
		case got > 0 || len(p) == 0:
			return got, nil
		case end == finished:
			return 0, io.EOF
		case end == wasReset:
			c.die(syscall.ECONNRESET)
			return 0, c.fault("read", syscall.ECONNRESET)
		}
		n.await(earlier(again, c.readBy), nil, &c.in.bell, &c.in.bell)
	}
}

// Write implements net.Conn. It blocks while a full window of bytes is in flight.
func (c *Conn) Write(p []byte) (int, error) {
	n := c.net
	n.mu.Lock()
	defer n.mu.Unlock()
	written := 0
	for {
		if err := c.unusable(c.writeBy); err != nil {
			return written, c.fault("write", err)
		}
		gone, again := c.refused()
		if gone {
			c.die(syscall.ECONNRESET)
			return written, c.fault("write", syscall.ECONNRESET)
		}
		if written == len(p) {
			return written, nil
		}
		if space := c.out.window - c.out.bytes; space > 0 {
			k := min(space, len(p)-written)
			c.carry(p[written : written+k])
			written += k
			continue
		}
		n.await(earlier(again, c.writeBy), nil, &c.out.bell, &c.in.bell)
	}
}

// carry sends p, unless the link's simulated loss breaks the connection.
func (c *Conn) carry(p []byte) {
	n := c.net
	n.inspect(c.out, p)
	n.stats.Bytes += int64(len(p))
	if l := c.out.link; l.loss > 0 && c.out.random.Float64() < l.loss {
		n.stats.Broken++
		if c.out.random.IntN(2) == 0 {
			n.reset(c)
			n.reset(c.peer)
			return
		}
		c.out.dead = true
	}
	if c.peer.lost && c.peer.host.machine.current != nil && !c.sentReset {
		// The peer's host has restarted, and does not know this connection.
		c.sentReset = true
		c.in.dead = false
		c.in.send(piece{end: wasReset})
	}
	c.out.send(piece{data: append([]byte(nil), p...)})
}

// refused reports whether the peer's close or reset has arrived. If one is in flight, it also
// returns the time of its arrival.
func (c *Conn) refused() (bool, time.Time) {
	h := c.in
	if h.dead || len(h.queue) == 0 || h.queue[len(h.queue)-1].end == notEnded || h.link.held() {
		return false, time.Time{}
	}
	due := h.queue[len(h.queue)-1].due
	return !due.After(time.Now()), due
}

// unusable returns an error if this end is closed or the deadline has passed.
func (c *Conn) unusable(deadline time.Time) error {
	if c.err != nil {
		return c.err
	}
	if !deadline.IsZero() && !time.Now().Before(deadline) {
		return os.ErrDeadlineExceeded
	}
	return nil
}

func (c *Conn) fault(op string, err error) error {
	return &net.OpError{Op: op, Net: "sim", Source: c.local, Addr: c.remote, Err: err}
}

// die closes this end with err and wakes its blocked callers. It does not notify the peer.
func (c *Conn) die(err error) {
	if c.err != nil {
		return
	}
	c.err = err
	c.in.link.remove(c.in)
	c.host.forget(c)
	c.in.bell.ring()
	c.out.bell.ring()
}

// reset closes c and sends its peer a reset, which the link may lose. The caller holds mu.
func (n *Net) reset(c *Conn) {
	if c.err == nil {
		c.die(syscall.ECONNRESET)
		c.out.send(piece{end: wasReset})
	}
}

// Close implements net.Conn. The peer receives the bytes in flight, and then EOF.
func (c *Conn) Close() error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.err == nil {
		c.die(net.ErrClosed)
		c.out.send(piece{end: finished})
	}
	return nil
}

// LocalAddr implements net.Conn.
func (c *Conn) LocalAddr() net.Addr { return c.local }

// RemoteAddr implements net.Conn.
func (c *Conn) RemoteAddr() net.Addr { return c.remote }

// SetDeadline implements net.Conn.
func (c *Conn) SetDeadline(t time.Time) error { return c.setDeadlines(&t, &t) }

// SetReadDeadline implements net.Conn.
func (c *Conn) SetReadDeadline(t time.Time) error { return c.setDeadlines(&t, nil) }

// SetWriteDeadline implements net.Conn.
func (c *Conn) SetWriteDeadline(t time.Time) error { return c.setDeadlines(nil, &t) }

func (c *Conn) setDeadlines(read, write *time.Time) error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.err != nil {
		return c.fault("set", c.err)
	}
	if read != nil {
		c.readBy = *read
	}
	if write != nil {
		c.writeBy = *write
	}
	c.in.bell.ring()
	c.out.bell.ring()
	return nil
}

// earlier returns the earlier of two times. A zero time means never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

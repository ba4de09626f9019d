package operator

import (
	"crypto/tls"
	"io"
	"net"
	"time"

	"cloakroom"
	"cloakroom/internal/tlsrecord"
)

// connKey finds the connection in a request's context.
type connKey struct{}

// visitor is a connection as the calls on it see it.
type visitor interface {
	retire()       // it forgets what came
	recognise()    // it is one of somebody known
	raw() net.Conn // below TLS
}

// buffered notes the buffers that somebody reads into, so that they can be
// wiped: below TLS those of crypto/tls, above it those of net/http. All but
// Close is for the goroutine that serves the connection.
type buffered struct {
	net.Conn
	into [][]byte // distinct, the whole of each as far as it was seen
	dead bool     // nothing more is read
}

// maxNoted bounds the buffers of one connection; each layer has one or two.
const maxNoted = 8

// Read answers with nothing when net/http asks for the one byte by which it
// learns early, beside the handler, that the caller went away: a buffer must
// not be written to while it is wiped. A request is bounded by its deadline.
func (b *buffered) Read(p []byte) (int, error) {
	switch {
	case len(p) == 1 && cap(p) == 1:
		return 0, nil // on a goroutine of its own
	case b.dead:
		return 0, io.EOF
	}
	b.note(p[:cap(p)])
	return b.Conn.Read(p)
}

// note remembers a buffer, unless one that holds it is there.
func (b *buffered) note(p []byte) {
	if len(p) == 0 {
		return
	}
	last := &p[len(p)-1]
	for i, known := range b.into {
		if &known[len(known)-1] == last { // slices of one array end in the same place
			if len(p) > len(known) {
				b.into[i] = p
			}
			return
		}
	}
	if len(b.into) < maxNoted {
		b.into = append(b.into, p)
	}
}

func (b *buffered) wipe() {
	for _, p := range b.into {
		clear(p)
	}
	b.dead = true
}

// plainConn is a connection without TLS.
type plainConn struct {
	*buffered
	at *place
}

func (c plainConn) retire()       { c.wipe() }
func (c plainConn) raw() net.Conn { return c.at }
func (c plainConn) recognise()    { c.at.recognise() }

// secureConn is one above TLS.
type secureConn struct {
	*buffered
	at    *place
	below *buffered
	tls   *tls.Conn
}

func (c secureConn) raw() net.Conn { return c.at }
func (c secureConn) recognise()    { c.at.recognise() }

func (c secureConn) Write(p []byte) (int, error) { return tlsrecord.Write(c.tls, p) }

func (c secureConn) retire() {
	c.wipe()
	c.below.wipe()
}

// ConnectionState is asked by net/http when it begins to serve; it shakes hands
// first. A failed handshake fails the first Read as well.
func (c secureConn) ConnectionState() tls.ConnectionState {
	c.SetDeadline(time.Now().Add(headerTime)) //nolint:errcheck // then the handshake fails, too
	if err := c.tls.Handshake(); err != nil {
		cloakroom.TellTLS(err)
		c.retire()
	}
	c.SetDeadline(time.Time{}) //nolint:errcheck // as above
	return c.tls.ConnectionState()
}

// CloseWrite ends our side first.
func (c secureConn) CloseWrite() error { return c.tls.CloseWrite() }

// doorway wraps accepted connections and gives each a place.
type doorway struct {
	net.Listener
	tls    *tls.Config
	places *places
}

func newDoorway(cfg Config) *doorway {
	d := &doorway{Listener: cfg.Listener, tls: cfg.TLS,
		places: &places{most: cfg.Limits.Connections, each: cfg.Limits.Each, origin: cfg.Origin}}
	if d.tls != nil {
		d.tls = d.tls.Clone()
		d.tls.NextProtos = []string{"http/1.1"}
		d.tls.MinVersion = tls.VersionTLS13
		d.tls.DynamicRecordSizingDisabled = true // tlsrecord chooses
	}
	return d
}

// Accept returns the next connection that finds a place.
func (d *doorway) Accept() (net.Conn, error) {
	for {
		raw, err := d.Listener.Accept()
		if err != nil {
			return nil, err
		}
		at := d.places.take(raw)
		if at == nil {
			continue
		}
		if d.tls == nil {
			return plainConn{&buffered{Conn: at}, at}, nil
		}
		below := &buffered{Conn: at}
		secure := tls.Server(below, d.tls)
		return secureConn{&buffered{Conn: secure}, at, below, secure}, nil
	}
}

package operator

import (
	"net"
	"slices"
	"sync"
	"sync/atomic"
)

// places bounds the connections that are open, in all and of one origin. At a
// limit, a new connection replaces the oldest that has shown no token (of its own
// origin, if that origin is full). Holding connections thus locks no operator out.
type places struct {
	most, each int
	origin     func(net.Addr) string
	shed       *Shed

	mu    sync.Mutex
	taken []*place // oldest first
}

// Shed counts the connections that were closed because of a limit.
type Shed struct {
	Refused atomic.Uint64 // new ones that found no room
	Evicted atomic.Uint64 // those without a token that made room
}

// place is one connection.
type place struct {
	net.Conn
	of     *places
	origin string
	known  atomic.Bool // it has brought the token of a principal
}

// take gives a connection its place, or returns nil and closes it.
func (p *places) take(conn net.Conn) *place {
	new := &place{Conn: conn, of: p, origin: p.origin(conn.RemoteAddr())}
	p.mu.Lock()
	room, oldest := p.room(new.origin)
	if room {
		p.taken = append(p.taken, new)
	}
	p.mu.Unlock()
	if oldest != nil {
		p.shed.Evicted.Add(1)
		oldest.Close() //nolint:errcheck // it makes room
	}
	if !room {
		p.shed.Refused.Add(1)
		conn.Close() //nolint:errcheck // nothing was promised
		return nil
	}
	return new
}

// room reports whether there is room for one more of that origin, and which
// connection has to go for it. It needs mu.
func (p *places) room(origin string) (room bool, oldest *place) {
	same := 0
	for _, other := range p.taken {
		if other.origin == origin {
			same++
		}
	}
	if same < p.each && len(p.taken) < p.most {
		return true, nil
	}
	for at, other := range p.taken {
		if !other.known.Load() && (same < p.each || other.origin == origin) {
			p.taken = slices.Delete(p.taken, at, at+1)
			return true, other
		}
	}
	return false, nil
}

// Close gives the place back.
func (c *place) Close() error {
	c.of.mu.Lock()
	if at := slices.Index(c.of.taken, c); at >= 0 {
		c.of.taken = slices.Delete(c.of.taken, at, at+1)
	}
	c.of.mu.Unlock()
	return c.Conn.Close()
}

// recognise notes that the caller on this connection is known.
func (c *place) recognise() { c.known.Store(true) }

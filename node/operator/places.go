package operator

import (
	"net"
	"slices"
	"sync"
	"sync/atomic"
)

// connLimiter bounds the open connections, in total and per origin. At a limit, a new connection replaces
// the oldest unauthenticated one (of its own origin, if that origin is full). So an attacker cannot lock
// operators out by holding connections.
type places struct {
	most, each int
	origin     func(net.Addr) string
	shed       *Shed

	mu    sync.Mutex
	taken []*place // oldest first
}

// Shed counts the connections that were closed because of a limit.
type Shed struct {
	Refused atomic.Uint64 // new connections that were refused
	Evicted atomic.Uint64 // unauthenticated connections that were closed for a new one
}

// limitedConn is a connection that counts against the limits.
type place struct {
	net.Conn
	of     *places
	origin string
	known  atomic.Bool // a valid bearer token was sent on it
}

// admit registers a new connection. If the limits do not allow it, admit closes it and returns nil.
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

// reserve reports whether another connection of that origin fits. If one must be evicted for it, reserve
// removes that connection from the list and returns it. The caller holds mu.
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

// Close closes the connection and removes it from the limiter.
func (c *place) Close() error {
	c.of.mu.Lock()
	if at := slices.Index(c.of.taken, c); at >= 0 {
		c.of.taken = slices.Delete(c.of.taken, at, at+1)
	}
	c.of.mu.Unlock()
	return c.Conn.Close()
}

// markAuthenticated protects the connection from eviction.
func (c *place) recognise() { c.known.Store(true) }

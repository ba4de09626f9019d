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
type connLimiter struct {
	maxTotal, maxPerOrigin int
	origin                 func(net.Addr) string
	shed                   *Shed

	mu    sync.Mutex
	conns []*limitedConn // oldest first
}

// Shed counts the connections that were closed because of a limit.
type Shed struct {
	Refused atomic.Uint64 // new connections that were refused
	Evicted atomic.Uint64 // unauthenticated connections that were closed for a new one
}

// limitedConn is a connection that counts against the limits.
type limitedConn struct {
	net.Conn
	limiter       *connLimiter
	origin        string
	authenticated atomic.Bool // a valid bearer token was sent on it
}

// admit registers a new connection. If the limits do not allow it, admit closes it and returns nil.
func (p *connLimiter) admit(conn net.Conn) *limitedConn {
	new := &limitedConn{Conn: conn, limiter: p, origin: p.origin(conn.RemoteAddr())}
	p.mu.Lock()
	ok, oldest := p.reserve(new.origin)
	if ok {
		p.conns = append(p.conns, new)
	}
	p.mu.Unlock()
	if oldest != nil {
		p.shed.Evicted.Add(1)
		oldest.Close()
	}
	if !ok {
		p.shed.Refused.Add(1)
		conn.Close()
		return nil
	}
	return new
}

// reserve reports whether another connection of that origin fits. If one must be evicted for it, reserve
// removes that connection from the list and returns it. The caller holds mu.
func (p *connLimiter) reserve(origin string) (ok bool, oldest *limitedConn) {
	same := 0
	for _, other := range p.conns {
		if other.origin == origin {
			same++
		}
	}
	if same < p.maxPerOrigin && len(p.conns) < p.maxTotal {
		return true, nil
	}
	for at, other := range p.conns {
		if !other.authenticated.Load() && (same < p.maxPerOrigin || other.origin == origin) {
			p.conns = slices.Delete(p.conns, at, at+1)
			return true, other
		}
	}
	return false, nil
}

// Close closes the connection and removes it from the limiter.
func (c *limitedConn) Close() error {
	c.limiter.mu.Lock()
	if at := slices.Index(c.limiter.conns, c); at >= 0 {
		c.limiter.conns = slices.Delete(c.limiter.conns, at, at+1)
	}
	c.limiter.mu.Unlock()
	return c.Conn.Close()
}

// markAuthenticated protects the connection from eviction.
func (c *limitedConn) markAuthenticated() { c.authenticated.Store(true) }

package api

import (
	"hash/maphash"
	"net"
	"sync"
	"time"

	"cloakroom/node/internal/access"
)

// evictAfter is how long a principal's connection must have been idle before it makes way. A request can cross the
// closing of its connection, which is likely only for a connection in steady use.
const evictAfter = time.Second

// admission is what the server needs to keep its connections within their limit.
type admission struct {
	files   func() int // Config.Files
	seed    maphash.Seed
	warning sync.Once
}

// usedBy counts the connection for the caller's principal. A hash can be stored without a lock or an allocation, also if
// a proxy sends the requests of several principals on one connection.
func (c *conn) usedBy(caller *access.Caller) {
	principal := maphash.String(c.server.admission.seed, caller.Principal) // not secret: a principal's name
	if c.principal.Load() != principal {
		c.principal.Store(principal)
	}
}

// idleFor returns the time since the last reply, or since the connection was accepted.
func (c *conn) idleFor(now time.Time) time.Duration {
	return time.Duration(c.socket.since(now) - c.idleSince.Load())
}

// admit wraps and registers an accepted connection. At the limit it evicts another one. If none can make way, it
// rejects the new connection and returns nil.
func (s *Server) admit(raw net.Conn) net.Conn {
	c, wrapped := s.wrap(raw)
	s.mu.Lock()
	limit := s.maxConns
	if s.admission.files != nil {
		limit = min(limit, s.admission.files())
	}
	fits := len(s.conns) < limit
	lacksFiles := !fits && limit < s.maxConns
	var out *conn
	if !fits {
		out = s.evictable(time.Now())
		delete(s.conns, out)
		fits = out != nil
	}
	if fits {
		s.conns[c] = struct{}{} // from now on, other goroutines may close c
	}
	s.mu.Unlock()
	if lacksFiles {
		s.admission.warning.Do(func() {
			s.log.Warn("too few open files for limits.connections: raise ulimit -n or LimitNOFILE", "limit", limit)
		})
	}
	if out != nil {
		s.evicted.Add(1)
		out.socket.Conn.Close() // its goroutine notices, and wipes the buffers
	}
	if !fits {
		s.refused.Add(1)
		s.reject(raw)
		return nil
	}
	return wrapped
}

// evictable returns the connection that makes way for a new one, or nil. It is never one that is being served, as an
// event stream is. The caller must hold mu. The choices are, in this order:
//
//  1. An unauthenticated connection that has had evictAfter to send a token.
//  2. An idle connection of the principal that has most, if that has more than there are unauthenticated ones. So new
//     callers do not evict each other during their handshakes, and a flood without tokens mostly evicts itself.
//  3. Any unauthenticated connection. Map order makes the choice unpredictable.
func (s *Server) evictable(now time.Time) *conn {
	var recent *conn
	var unauthenticated, most int
	counts := map[uint64]int{} // by principal
	for c := range s.conns {
		switch {
		case c.authenticated.Load():
			principal := c.principal.Load()
			counts[principal]++
			most = max(most, counts[principal])
		case c.closeAfter.Load() == 0: // being served
		case c.idleFor(now) >= evictAfter:
			return c
		default:
			recent = c
			unauthenticated++
		}
	}
	if most > unauthenticated {
		hasMost := func(c *conn) bool { return c.authenticated.Load() && counts[c.principal.Load()] == most }
		if c := s.longestIdle(now, hasMost); c != nil {
			return c
		}
	}
	return recent
}

// longestIdle returns the eligible connection that has been idle longest, and at least for evictAfter, or nil. The caller
// must hold mu.
func (s *Server) longestIdle(now time.Time, eligible func(*conn) bool) (found *conn) {
	longest := evictAfter
	for c := range s.conns {
		betweenRequests := c.closeAfter.Load() == longAgo
		idle := c.idleFor(now)
		if betweenRequests && idle >= longest && eligible(c) && !anyUnread(c.socket.Conn) {
			found = c
			longest = idle
		}
	}
	return found
}

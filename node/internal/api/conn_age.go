package api

import (
	"math/rand/v2"
	"time"
)

// minConnAge is the least age at which a connection ends. Each gets up to twice that, so that they do not end together.
const minConnAge = 30 * time.Second

func drawMaxAge() time.Duration { return minConnAge + rand.N(minConnAge) }

// connExpired reports whether this answer should end its connection, so that a load balancer chooses a node again.
// The body must have been read.
func (x *exchange) connExpired(now time.Time) bool {
	c := x.conn
	if x.server.mayRebalance == nil || c.pipelined {
		return false
	}
	if c.hasBufferedInput(x.r.ContentLength) {
		c.pipelined = true
		return false
	}
	if now.Sub(c.socket.base) < c.maxAge || x.req.Caller == nil {
		return false
	}
	// A request that was sent after the last answer had arrived would have acknowledged that answer.
	c.pipelined = anyUnread(c.socket.Conn) || anyUnacknowledged(c.socket.Conn)
	if !c.pipelined && x.server.mayRebalance(x.req.Caller) {
		return true
	}
	c.maxAge = now.Sub(c.socket.base) + drawMaxAge()
	return false
}

// hasBufferedInput reports whether more has been read than the current request, whose body has that length.
func (c *conn) hasBufferedInput(bodyLength int64) bool {
	lengthKnown := c.header > 0 && bodyLength >= 0
	inNetHTTP := lengthKnown && int64(c.received-c.header) > bodyLength+maxStray
	inDirectPath := len(c.direct.unread) > maxStray
	belowTLS := c.records != nil && c.records.Buffered() > 0
	return inNetHTTP || inDirectPath || belowTLS || c.socket.readAhead.block != nil
}

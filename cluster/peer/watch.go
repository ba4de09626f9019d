package peer

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"
)

// watch checks the call connections ticksPerStall times per Config.Stall, until the port is closed.
// It also stores the time of each tick, so that calls can compute their deadlines without reading a clock.
func (p *Port) watch() {
	ticker := time.NewTicker(p.cfg.Stall / ticksPerStall)
	defer ticker.Stop()
	for {
		select {
		case now := <-ticker.C:
			p.ticked.Store(&now)
			p.checkLinks()
		case <-p.ctx.Done():
			return
		}
	}
}

func (p *Port) checkLinks() {
	p.logLimiter.forget()
	p.mu.Lock()
	links := p.openLinks()
	watches := make([]func() error, len(links))
	for i, l := range links {
		watches[i] = l.watch
	}
	p.mu.Unlock()
	for i, watch := range watches {
		if watch == nil {
			continue
		}
		if err := watch(); err != nil {
			links[i].cut(err)
		}
	}
}

// logLimiter keeps repeated failures from filling the log. It allows one message per reason and node in
// each period of logResetTicks. Callers without a verified name count as one node.
type logLimiter struct {
	mu   sync.Mutex
	made map[logKey]struct{}
	age  int // ticks since the last reset
}

type logKey struct{ node, why string }

const (
	maxLogKeys    = 64
	logResetTicks = 20 * ticksPerStall // a minute with the default Config.Stall
)

func (c *logLimiter) first(about logKey) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, is := c.made[about]; is || len(c.made) >= maxLogKeys {
		return false
	}
	if c.made == nil {
		c.made = map[logKey]struct{}{}
	}
	c.made[about] = struct{}{}
	return true
}

func (c *logLimiter) forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.age++
	if c.age >= logResetTicks {
		c.made, c.age = nil, 0
	}
}

// logRefusal logs a failed handshake, subject to the logLimiter. It names the node only if its
// certificate was verified. The limit ignores the remote address, because a caller can use many.
func (p *Port) logRefusal(l *link, why refusal, err error) {
	node := ""
	if why != refusedTLS && why != refusedSlow && why != refusedGone && l.tls != nil {
		node, _ = l.identify()
	}
	if p.logLimiter.first(logKey{node, why.reason()}) {
		at := slog.LevelWarn
		if why == refusedGone || node != "" && why.transient() || l.refusedAsWaiting(err) {
			at = slog.LevelDebug
		}
		p.cfg.Logger.Log(context.Background(), at, "refused a connection", "node", node, "from", l.raw.RemoteAddr().String(), "reason", why.reason(), "error", err)
	}
}

// refusedAsWaiting reports whether the dialler ended the handshake while this node still
// showed the certificate from before its admission, which no dialler accepts.
func (l *link) refusedAsWaiting(err error) bool {
	op, is := errors.AsType[*net.OpError](err)
	return is && op.Op == "remote error" && l.waiting
}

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
	ticker := time.NewTicker(p.cfg.Stall / ticks)
	defer ticker.Stop()
	for {
		select {
		case now := <-ticker.C:
			p.ticked.Store(&now)
			p.look()
		case <-p.ctx.Done():
			return
		}
	}
}

func (p *Port) look() {
	p.complaints.forget()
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
type complaints struct {
	mu   sync.Mutex
	made map[complaint]struct{}
	age  int // ticks since the last reset
}

type complaint struct{ node, why string }

const (
	maxComplaints = 64
	complaintAge  = 20 * ticks // a minute with the default Config.Stall
)

func (c *complaints) first(about complaint) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, is := c.made[about]; is || len(c.made) >= maxComplaints {
		return false
	}
	if c.made == nil {
		c.made = map[complaint]struct{}{}
	}
	c.made[about] = struct{}{}
	return true
}

func (c *complaints) forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.age++; c.age >= complaintAge {
		c.made, c.age = nil, 0
	}
}

// logRefusal logs a failed handshake, subject to the logLimiter. It names the node only if its
// certificate was verified. The limit ignores the remote address, because a caller can use many.
func (p *Port) complain(l *link, why refusal, err error) {
	node := ""
	if why != refusedTLS && why != refusedSlow && why != refusedGone && l.tls != nil {
		node, _ = l.identify()
	}
	if p.complaints.first(complaint{node, why.words()}) {
		at := slog.LevelWarn
		if why == refusedGone || node != "" && why.passing() || l.refusedAsWaiting(err) {
			at = slog.LevelDebug
		}
		p.cfg.Logger.Log(context.Background(), at, "refused a connection", "node", node, "from", l.raw.RemoteAddr().String(), "reason", why.words(), "error", err)
	}
}

// refusedAsWaiting reports whether the dialler ended the handshake while this node still
// showed the certificate from before its admission, which no dialler accepts.
func (l *link) refusedAsWaiting(err error) bool {
	op, is := errors.AsType[*net.OpError](err)
	return is && op.Op == "remote error" && l.waiting
}

package peer

import (
	"context"
	"time"
)

// GoAway prepares a graceful Close. It tells calling members to send no more requests, and waits until
// all their earlier requests are answered, so that no call is left with an unknown outcome. It returns
// early if ctx ends. Outgoing calls, streams and guests are not affected.
func (p *Port) GoAway(ctx context.Context) {
	p.mu.Lock()
	p.shuttingDown = true // new call connections are refused from now on
	p.mu.Unlock()
	poll := time.NewTicker(goAwayPoll)
	defer poll.Stop()
	for !p.sendGoAways() {
		select {
		case <-poll.C:
		case <-ctx.Done():
			return
		}
	}
}

// goAwayPoll is how often GoAway checks whether all requests are answered.
const goAwayPoll = 2 * time.Millisecond

// sendGoAways sends a goAway on each accepted call connection that has not had one.
// It reports whether all requests on these connections are answered.
func (p *Port) sendGoAways() bool {
	p.mu.Lock()
	var servers []*server
	all := true
	for l := range p.links {
		if l.accepted && l.kind == calls {
			if l.server == nil {
				all = false // admitted, but not served yet
				continue
			}
			servers = append(servers, l.server)
		}
	}
	p.mu.Unlock()
	for _, s := range servers {
		all = s.sendGoAway() && all
	}
	return all
}

// sendGoAway sends the goAway frame, once. It reports whether the last request is answered,
// or the connection is dead.
func (s *server) sendGoAway() bool {
	s.out.mu.Lock()
	if !s.parted {
		s.parted = true
		s.out.add(frame{kind: goAway}, nil)
		s.out.flush(false, false) // unlocks
		return false
	}
	defer s.out.mu.Unlock()
	return s.dead || s.last && s.calls == 0 && s.out.queued == 0 && !s.out.writing
}

// handleGoAway stops new requests on this connection, and queues a last frame behind the earlier
// ones. A second goAway is an error, because each one would add a frame to the queue.
func (c *caller) handleGoAway() error {
	c.out.mu.Lock()
	if c.parted {
		c.out.mu.Unlock()
		return errFrame
	}
	c.parted = true
	c.out.add(frame{kind: last}, nil)
	c.out.flush(false, false) // unlocks
	return nil
}

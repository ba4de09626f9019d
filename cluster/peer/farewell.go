package peer

import (
	"context"
	"time"
)

// Farewell comes before Close, for an orderly end: whoever calls here is told
// to call elsewhere, and it returns when all that was asked before is answered,
// so that nobody is left with a call of which he can't know whether it was
// handled. It gives up with ctx. Calls from here, streams and guests go on.
func (p *Port) Farewell(ctx context.Context) {
	p.mu.Lock()
	p.parting = true // no connection is taken for calls any more
	p.mu.Unlock()
	look := time.NewTicker(partLook)
	defer look.Stop()
	for !p.parted() {
		select {
		case <-look.C:
		case <-ctx.Done():
			return
		}
	}
}

// partLook is how often Farewell looks whether all is answered.
const partLook = 2 * time.Millisecond

// parted says its farewell to everybody who has not heard it, and reports
// whether nobody can be waiting for an answer.
func (p *Port) parted() bool {
	p.mu.Lock()
	var servers []*server
	all := true
	for l := range p.links {
		if l.accepted && l.kind == calls {
			if l.server == nil {
				all = false // it was admitted just now
				continue
			}
			servers = append(servers, l.server)
		}
	}
	p.mu.Unlock()
	for _, s := range servers {
		all = s.part() && all
	}
	return all
}

// part says farewell, once, and reports whether the last call is answered.
func (s *server) part() bool {
	s.out.mu.Lock()
	if !s.parted {
		s.parted = true
		s.out.add(frame{kind: farewell}, nil)
		s.out.flush(false, false) // unlocks
		return false
	}
	defer s.out.mu.Unlock()
	return s.dead || s.last && s.calls == 0 && s.out.queued == 0 && !s.out.writing
}

// part stops new requests on this connection, and tells the peer after the last
// one. A peer that says farewell again is cut off, because each farewell would
// leave an answer in the queue.
func (c *caller) part() error {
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

package peer

import (
	"context"
	"sync/atomic"
)

// dialLimiter limits the concurrent dials to one address to maxDialling. After a handshake has timed out,
// the limit is maxDiallingSlow, until no dial to that address is running or waiting.
type dialLimiter struct {
	slots, slowSlots chan struct{}
	slow             atomic.Bool
	users            int // dials that are running or waiting; under Port.mu
}

// acquireDialSlot waits for a slot in the address's dialLimiter, until ctx ends. After a success the
// caller must call release.
func (p *Port) acquireDialSlot(ctx context.Context, addr string) (release func(), err error) {
	p.mu.Lock()
	g := p.dialLimiters[addr]
	if g == nil {
		g = &dialLimiter{slots: make(chan struct{}, maxDialling), slowSlots: make(chan struct{}, maxDiallingSlow)}
		p.dialLimiters[addr] = g
	}
	g.users++
	p.mu.Unlock()
	forget := func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		g.users--
		if g.users == 0 {
			delete(p.dialLimiters, addr)
		}
	}
	slots := g.slots
	if g.slow.Load() {
		// Wait only briefly: the node may hang, and the caller may have another to ask.
		brief, cancel := context.WithTimeout(ctx, p.cfg.Handshake/8)
		defer cancel()
		ctx, slots = brief, g.slowSlots
	}
	select {
	case slots <- struct{}{}:
		return func() {
			<-slots
			forget()
		}, nil
	case <-ctx.Done():
		forget()
		return nil, context.Cause(ctx)
	}
}

// noteSlowHandshake lowers the limit of addr, because a caller's time ran out during a handshake.
func (p *Port) noteSlowHandshake(addr string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if g := p.dialLimiters[addr]; g != nil {
		g.slow.Store(true)
	}
}

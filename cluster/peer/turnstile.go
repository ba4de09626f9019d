package peer

import (
	"context"
	"sync/atomic"
)

// dialLimiter limits the concurrent dials to one address to maxDialling. After a handshake has timed out,
// the limit is maxDiallingSlow, until no dial to that address is running or waiting.
type turnstile struct {
	places, fewer chan struct{}
	slow          atomic.Bool
	users         int // dials that are running or waiting; under Port.mu
}

// acquireDialSlot waits for a slot in the address's dialLimiter, until ctx ends. After a success the
// caller must call release, and say whether its handshake timed out.
func (p *Port) enter(ctx context.Context, addr string) (leave func(late bool), err error) {
	p.mu.Lock()
	g := p.turnstiles[addr]
	if g == nil {
		g = &turnstile{places: make(chan struct{}, maxDialling), fewer: make(chan struct{}, maxDiallingSlow)}
		p.turnstiles[addr] = g
	}
	g.users++
	p.mu.Unlock()
	forget := func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if g.users--; g.users == 0 {
			delete(p.turnstiles, addr)
		}
	}
	places := g.places
	if g.slow.Load() {
		// Wait only briefly: in a long queue, each dial would get its slot too late to finish.
		brief, cancel := context.WithTimeout(ctx, p.cfg.Handshake/8)
		defer cancel()
		ctx, places = brief, g.fewer
	}
	select {
	case places <- struct{}{}:
		return func(late bool) {
			if late {
				g.slow.Store(true)
			}
			<-places
			forget()
		}, nil
	case <-ctx.Done():
		forget()
		return nil, context.Cause(ctx)
	}
}

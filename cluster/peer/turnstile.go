package peer

import (
	"context"
	"sync/atomic"
)

// turnstile lets maxDialling dials to one address pass at a time. Once a handshake has run
// out of time, it lets only maxDiallingSlow pass, until nobody dials that address any more.
type turnstile struct {
	places, fewer chan struct{}
	slow          atomic.Bool
	users         int // dials that passed or wait; under Port.mu
}

// enter waits for a place at the turnstile of an address, until ctx ends. A caller that
// got a place must call leave, and say whether its handshake ran out of time.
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
		// In a long queue, each dial would get its place too late to finish.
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

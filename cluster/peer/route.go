package peer

import (
	"context"
	"fmt"
	"net"

	"cloakroom/internal/wait"
)

// route is the call connection to one incarnation of a node. Its dial may still be in progress.
type route struct {
	addr, incarnation string
	ready             chan struct{} // closed when caller or err is set
	caller            *caller
	err               error
}

// callerFor returns the call connection to a node, and dials one if needed. The dial runs in its own
// goroutine, so each call waits only until its own ctx ends.
func (p *Port) callerFor(ctx context.Context, node string) (*caller, error) {
	addr, incarnation, ok := p.cfg.Resolve(node)
	if !ok {
		return nil, fmt.Errorf("%w: not registered", ErrUnreachable)
	}
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, net.ErrClosed)
	}
	r, stale := p.routes[node], (*route)(nil)
	if r == nil || r.addr != addr || r.incarnation != incarnation {
		stale = r
		r = &route{addr: addr, incarnation: incarnation, ready: make(chan struct{})}
		p.routes[node] = r
		p.running.Go(func() { p.open(node, r) }) // ends with p.ctx at the latest
	}
	p.mu.Unlock()
	stale.drop()
	select {
	case <-r.ready:
		return r.caller, r.err
	case <-ctx.Done():
		return nil, unsentError(ctx)
	}
}

// drop cuts the connection of a route that was replaced. If the route is still dialling, installRoute
// detects the replacement instead.
func (r *route) drop() {
	if r == nil {
		return
	}
	select {
	case <-r.ready:
		if r.caller != nil {
			r.caller.link.cut(refusedMember)
		}
	default:
	}
}

// open dials the route's connection. After a failure it keeps the route for dialPause, so that further
// calls get the same error without another dial.
func (p *Port) open(node string, r *route) {
	c, err := p.connect(node, r)
	if err == nil {
		if err = p.installRoute(node, r, c); err == nil {
			return
		}
		c.link.cut(err)
	}
	r.err = err
	close(r.ready)
	_ = wait.For(p.ctx, dialPause) // a closed port forgets the route too
	p.forget(node, r)
}

// installRoute makes c the connection of r. It fails if r is no longer the node's route, because the
// node has moved or c was already cut.
func (p *Port) installRoute(node string, r *route, c *caller) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.routes[node] != r {
		return fmt.Errorf("%w: the new connection was lost, or the node has moved", ErrUnreachable)
	}
	r.caller = c
	close(r.ready)
	return nil
}

func (p *Port) connect(node string, r *route) (*caller, error) {
	incarnation, err := parseIncarnation(r.incarnation)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	l, err := p.dial(p.ctx, r.addr, hello{kind: calls, wantNode: node, wantIncarnation: incarnation})
	if err != nil {
		return nil, err
	}
	c := p.newCaller(l, func() { p.forget(node, r) })
	if c == nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, net.ErrClosed)
	}
	return c, nil
}

// forgetDead removes the node's route if it still uses c, so that the next call dials again.
func (p *Port) forgetDead(node string, c *caller) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r := p.routes[node]; r != nil && r.caller == c {
		delete(p.routes, node)
	}
}

func (p *Port) forget(node string, r *route) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.routes[node] == r {
		delete(p.routes, node)
	}
}

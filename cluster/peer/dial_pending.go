package peer

import (
	"context"
	"errors"
	"net"
	"slices"
)

// dialKey is what two dials must have in common for one to take over the handshake of the other.
type dialKey struct {
	addr        string
	hello       hello
	credentials *tlsCredentials
}

// pendingDial is an outgoing connection that no caller has received yet. Its handshake runs in a goroutine of its own,
// and outlasts a caller whose time is up. Otherwise nodes that are short of processor time would keep beginning
// handshakes, and finish none.
type pendingDial struct {
	key  dialKey
	link *link
	keep func() bool   // stops the timer that cuts the link, and reports whether it was in time
	done chan struct{} // closed at the end of the handshake
	err  error         // set before done is closed
}

// beginDial connects, and starts the handshake. ctx limits only the former.
func (p *Port) beginDial(ctx context.Context, key dialKey) (*pendingDial, error) {
	release, err := p.acquireDialSlot(ctx, key.addr)
	if err != nil {
		return nil, err
	}
	raw, err := p.cfg.Carrier.Dial(ctx, key.addr)
	if err != nil {
		release()
		return nil, err
	}
	l := p.track(raw, false)
	if l == nil {
		release()
		return nil, net.ErrClosed
	}
	d := &pendingDial{key: key, link: l, done: make(chan struct{})}
	d.keep = l.cutAfter(slowHandshakeFactor*p.cfg.Handshake, context.DeadlineExceeded)
	started := p.spawn(func() { // ends with the link
		defer close(d.done)
		defer release()
		if err := p.dialHandshake(l.ctx, l, key.hello); err != nil {
			l.cut(err)
			p.logClockFault(key, err)
			d.err = l.causeOr(err)
		}
	})
	if !started {
		release()
		return nil, net.ErrClosed // closing the port cuts the link
	}
	return d, nil
}

// awaitDial returns the link of d once its handshake is complete. If the deadline of ctx passes first, it leaves d to
// the next dial.
func (p *Port) awaitDial(ctx context.Context, d *pendingDial) (*link, error) {
	select {
	case <-d.done:
		if d.err != nil {
			return nil, d.err
		}
		if !d.keep() {
			return nil, d.link.causeOr(context.DeadlineExceeded)
		}
		return d.link, nil
	case <-ctx.Done():
	}
	cause := context.Cause(ctx)
	if errors.Is(cause, context.DeadlineExceeded) {
		p.noteSlowHandshake(d.key.addr)
		p.leaveDial(d)
	} else {
		d.link.cut(cause)
	}
	return nil, cause
}

// leaveDial offers d to later dials.
func (p *Port) leaveDial(d *pendingDial) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.leftDials = append(p.leftDials, d)
}

// takeDial returns a dial with that key whose caller has left, or nil.
func (p *Port) takeDial(key dialKey) *pendingDial {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.leftDials = slices.DeleteFunc(p.leftDials, func(d *pendingDial) bool { return d.link.ctx.Err() != nil })
	for i, d := range p.leftDials {
		if d.key == key {
			p.leftDials = slices.Delete(p.leftDials, i, i+1)
			return d
		}
	}
	return nil
}

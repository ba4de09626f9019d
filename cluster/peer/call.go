package peer

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"cloakroom"
)

// Call sends a request to a registered node and returns the reply, which the caller may keep.
// A call lasts [MaxCall] at most.
//
// An error that wraps [ErrUnreachable] (including [ErrRefused]) or [cloakroom.ErrTooLarge] means that
// nothing was sent. One of the sentinels listed at [Config.Handle] means that the peer did nothing.
// Every other error wraps [cloakroom.ErrOutcomeUnknown].
func (p *Port) Call(ctx context.Context, node string, method uint8, body []byte) ([]byte, error) {
	if len(body) > MaxMessage {
		return nil, fmt.Errorf("call node %q: %w", node, cloakroom.ErrTooLarge)
	}
	ctx, cancel := withCallTimeout(ctx)
	defer cancel()
	for again := false; ; again = true {
		c, err := p.callerFor(ctx, node)
		if err != nil {
			return nil, fmt.Errorf("call node %q: %w", node, err)
		}
		answer, err := c.call(ctx, method, body)
		if err == nil {
			return answer, nil
		}
		if again || !errors.Is(err, errDead) {
			return nil, fmt.Errorf("call node %q: %w", node, err)
		}
		p.forgetDead(node, c) // nothing was sent, so retry once on a new connection
	}
}

// CallAt calls the node at addr as a guest, on a new connection. It is for a caller that is not
// registered yet. Errors are as for [Port.Call]. If the handshake succeeded, CallAt returns the peer
// even if the call then failed.
func (p *Port) CallAt(ctx context.Context, addr string, method uint8, body []byte) ([]byte, Peer, error) {
	return p.callAs(ctx, guest, addr, method, body)
}

// CallNew is like [Port.CallAt], but both nodes must prove that they have the cluster's keys. Neither
// incarnation needs to be registered. Only the methods in [Config.Newcomers] are allowed.
func (p *Port) CallNew(ctx context.Context, addr string, method uint8, body []byte) ([]byte, Peer, error) {
	return p.callAs(ctx, newcomer, addr, method, body)
}

// CallLate is like [Port.CallAt], but either node's certificate may have expired, if the node has its
// registered TLS key. Only the methods in [Config.LateMethods] are allowed.
func (p *Port) CallLate(ctx context.Context, addr string, method uint8, body []byte) ([]byte, Peer, error) {
	if p.cfg.Pin == nil {
		return nil, Peer{}, fmt.Errorf("call %s: %w: no registered keys are known", addr, ErrUnreachable)
	}
	return p.callAs(ctx, expiredGuest, addr, method, body)
}

// Accepts reports whether a connection to addr can be opened. The kernel accepts it even if the process there gets no processor time.
func (p *Port) Accepts(ctx context.Context, addr string) bool {
	raw, err := p.cfg.Carrier.Dial(ctx, addr)
	if err == nil {
		_ = raw.Close() // nothing was written
	}
	return err == nil
}

// callAs dials a connection of the given kind, makes one call, and closes the connection.
func (p *Port) callAs(ctx context.Context, connKind kind, addr string, method uint8, body []byte) ([]byte, Peer, error) {
	if len(body) > MaxMessage {
		return nil, Peer{}, fmt.Errorf("call %s: %w", addr, cloakroom.ErrTooLarge)
	}
	ctx, cancel := withCallTimeout(ctx)
	defer cancel()
	l, err := p.dial(ctx, addr, hello{kind: connKind})
	if err != nil {
		return nil, Peer{}, fmt.Errorf("call %s: %w", addr, err)
	}
	c := p.newCaller(l, nil)
	if c == nil {
		return nil, Peer{}, fmt.Errorf("call %s: %w", addr, ErrUnreachable)
	}
	defer l.cut(errFinished)
	answer, err := c.call(ctx, method, body)
	if err != nil {
		return nil, l.peer, fmt.Errorf("call %s: %w", addr, err)
	}
	return answer, l.peer, nil
}

// withCallTimeout gives ctx a timeout of MaxCall, unless it already has a deadline.
func withCallTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, has := ctx.Deadline(); has {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, MaxCall)
}

var (
	errFinished         = errors.New("connection no longer needed")
	errDead             = errors.New("the connection was lost before")
	errTooManyAbandoned = errors.New("the peer owes too many answers")
	errSilent           = errors.New("the peer owes an answer and is silent")
	errParted           = errors.New("the peer is about to end")
	errBacklog          = errors.New("too much waits to be written")
)

// caller is the client side of a connection that carries calls. It shares the lock of its sender.
type caller struct {
	link  *link
	out   *sender
	slots chan struct{} // holds one value for each unanswered call

	// Guarded by out.mu:
	waiting        map[uint32]*call // calls by id; includes abandoned calls
	next           uint32
	owed           int // bytes of the unanswered requests, including overhead for each
	abandonedCalls int
	dead           bool
	parted         bool // the peer has sent a goAway: no more requests may be sent

	free *sync.Pool // *call; see Port.bodies

	// Used only by the goroutine Port.watch.
	lastReads      uint64 // the link's read count at the last tick
	silentTicks    int    // ticks since that count changed
	abandonedTicks int    // consecutive ticks with more than maxAbandonedCalls
}

// call is one request in flight. The waiting goroutine returns it to the pool. If the call was
// abandoned, the read loop does so when the answer arrives.
type call struct {
	done      chan struct{} // gets one value when body and err are set
	id        uint32
	batch     uint64
	at        int
	weight    int
	abandoned bool // no goroutine waits for the answer any more
	body      []byte
	err       error
}

const (
	// maxInlineWrite is the most bytes of unanswered requests up to which a calling goroutine writes its request itself. That
	// much fits any socket's send buffer, so a peer that does not read cannot block the write past the call's deadline. Above it,
	// the sender's goroutine writes.
	maxInlineWrite = 32 << 10
	// overhead is what the kernel may need for a small write beyond its bytes.
	overhead = 1 << 10
)

// newCaller starts the goroutines that make l carry calls. onClose, if not nil, is called when l is cut.
// If the port is closed, newCaller cuts l and returns nil.
func (p *Port) newCaller(l *link, onClose func()) *caller {
	c := &caller{
		link:    l,
		out:     newSender(l.tls, l.cut),
		slots:   make(chan struct{}, maxInFlight),
		waiting: map[uint32]*call{},
	}
	c.free = new(sync.Pool)
	c.free.New = func() any { return &call{done: make(chan struct{}, 1)} }
	write := func() { c.out.run(l.ctx.Done()) } // write and readLoop end with the link
	if !p.spawn(write) || !p.spawn(c.readLoop) {
		l.cut(net.ErrClosed)
		return nil
	}
	l.setCallbacks(c.tick, func() {
		c.fail()
		if onClose != nil {
			onClose()
		}
	})
	return c
}

// call sends one request and waits for its answer.
func (c *caller) call(ctx context.Context, method uint8, body []byte) ([]byte, error) {
	if ctx.Err() != nil {
		return nil, unsentError(ctx)
	}
	select {
	case c.slots <- struct{}{}: // released when the answer arrives, even for an abandoned call
	default:
		if err := c.queue(ctx); err != nil {
			return nil, err
		}
	}
	q, err := c.send(ctx, method, body)
	if err != nil {
		<-c.slots
		return nil, err
	}
	select {
	case <-q.done:
	case <-ctx.Done():
		if err, abandoned := c.abandon(ctx, q); abandoned {
			return nil, err
		}
		<-q.done // it was answered just now
	}
	answer, err := q.body, q.err
	c.recycle(q)
	return answer, err
}

// queue waits for a free slot. Its errors mean that nothing was sent.
func (c *caller) queue(ctx context.Context) error {
	select {
	case c.slots <- struct{}{}:
		return nil
	case <-ctx.Done():
		return unsentError(ctx)
	case <-c.link.ctx.Done():
		return c.lost(false)
	}
}

// millis returns the time left until ctx's deadline, in milliseconds, for the request frame. It is a
// duration because the nodes' clocks differ. It may be too large by up to one tick.
func (p *Port) millis(ctx context.Context) uint32 {
	at, _ := ctx.Deadline() // withCallTimeout has ensured that there is one
	left := at.Sub(*p.ticked.Load()).Milliseconds()
	return uint32(min(max(left, 1), int64(MaxCall/time.Millisecond)))
}

// unsentError returns the error of a call whose context ended before anything was sent.
func unsentError(ctx context.Context) error {
	return fmt.Errorf("%w: %w", ErrUnreachable, context.Cause(ctx))
}

// lost returns the error of a call whose connection was cut.
func (c *caller) lost(sent bool) error {
	if sent {
		return fmt.Errorf("%w: %w", cloakroom.ErrOutcomeUnknown, c.link.causeOr(errFinished))
	}
	return fmt.Errorf("%w: %w: %w", ErrUnreachable, errDead, c.link.causeOr(errFinished))
}

// send queues a request frame, and either writes it or wakes the sender's goroutine to write it.
func (c *caller) send(ctx context.Context, method uint8, body []byte) (*call, error) {
	f := frame{kind: request, detail: method, millis: c.link.port.millis(ctx)}
	q := c.free.Get().(*call)
	q.weight = overhead + frameHead + len(body)
	c.out.mu.Lock()
	if c.dead || c.out.failed || c.link.ctx.Err() != nil { // the link may be cut before fail has run
		c.out.mu.Unlock()
		return nil, c.lost(false)
	}
	if c.parted {
		c.out.mu.Unlock()
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, errParted)
	}
	if n := c.out.queued; n > 0 && n+len(body) > c.link.port.cfg.bodies {
		c.out.mu.Unlock()
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, errBacklog)
	}
	for taken := true; taken; _, taken = c.waiting[c.next] {
		c.next++
	}
	q.id, f.id = c.next, c.next
	c.waiting[q.id] = q
	c.owed += q.weight
	q.batch, q.at = c.out.add(f, body)
	c.out.flush(c.owed <= maxInlineWrite, len(c.waiting) > 1) // unlocks
	return q, nil
}

// abandon stops waiting for q and returns the call's error, unless q already has its answer.
// If the write of the request has not begun, the request is turned into a void frame.
func (c *caller) abandon(ctx context.Context, q *call) (err error, abandoned bool) {
	c.out.mu.Lock()
	if c.waiting[q.id] != q {
		c.out.mu.Unlock()
		return nil, false
	}
	if err = fmt.Errorf("%w: %w", cloakroom.ErrOutcomeUnknown, context.Cause(ctx)); c.out.unsent(q.batch) {
		c.out.voidFrame(q.batch, q.at)
		err = unsentError(ctx)
	}
	q.abandoned = true
	c.abandonedCalls++
	c.out.mu.Unlock()
	return err, true
}

func (c *caller) recycle(q *call) {
	q.abandoned, q.body, q.err = false, nil, nil
	c.free.Put(q)
}

// readLoop reads frames and delivers them until the link is cut.
func (c *caller) readLoop() {
	r := bufio.NewReaderSize(c.link.tls, readBuffer)
	for {
		f, err := readFrame(r, false)
		var body []byte
		if err == nil && f.size > 0 {
			body, err = readBody(r, nil, f.size)
		}
		if err == nil {
			err = c.handleFrame(f, body)
		}
		if err != nil {
			c.link.cut(err)
			return
		}
	}
}

// handleFrame processes a frame from the server, and delivers an answer to its call.
// Each request must get exactly one answer.
func (c *caller) handleFrame(f frame, body []byte) error {
	switch f.kind {
	case pong:
		return nil
	case goAway:
		return c.handleGoAway()
	}
	c.out.mu.Lock()
	q := c.waiting[f.id]
	if q == nil || c.out.unsent(q.batch) {
		c.out.mu.Unlock()
		return errFrame // an answer to a request that was never sent, or a second answer
	}
	delete(c.waiting, f.id)
	c.owed -= q.weight
	if q.abandoned {
		c.abandonedCalls--
		c.recycle(q)
	} else {
		q.body = body
		if f.kind == failure {
			q.err = fmt.Errorf("the peer: %w", outcome(f.detail).err())
		}
		q.done <- struct{}{}
	}
	c.out.mu.Unlock()
	<-c.slots
	c.link.port.made.Add(1)
	return nil
}

// fail completes all waiting calls with an error, after the link was cut.
func (c *caller) fail() {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	c.dead = true
	for id, q := range c.waiting {
		delete(c.waiting, id)
		if !q.abandoned {
			q.err = c.lost(!c.out.unsent(q.batch))
			q.done <- struct{}{}
		}
	}
}

// tick checks the connection's health, and returns an error if it must be cut: a write has stalled, too
// many calls stay abandoned, or the peer owes an answer and stays silent even after a ping.
func (c *caller) tick() error {
	if err := c.out.tick(c.link.raw.writes.Load()); err != nil {
		return err
	}
	lastReads := c.link.raw.reads.Load()
	c.out.mu.Lock()
	c.abandonedTicks++
	if c.abandonedCalls <= maxAbandonedCalls {
		c.abandonedTicks = 0
	}
	if c.abandonedTicks > ticksPerStall {
		c.out.mu.Unlock()
		return errTooManyAbandoned
	}
	asking := c.out.writing && !c.out.paused // writing without a break since the last tick, so the peer may have no whole request yet
	c.out.paused = !c.out.writing
	if len(c.waiting) == 0 || lastReads != c.lastReads || asking {
		c.out.mu.Unlock()
		c.lastReads, c.silentTicks = lastReads, 0
		return nil
	}
	switch c.silentTicks++; c.silentTicks {
	case ticksPerStall / 3:
		c.out.add(frame{kind: ping}, nil)
		c.out.flush(false, false) // unlocks
	case ticksPerStall:
		c.out.mu.Unlock()
		return errSilent
	default:
		c.out.mu.Unlock()
	}
	return nil
}

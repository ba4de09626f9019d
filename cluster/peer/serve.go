package peer

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
)

// server is the answering end of a connection that carries calls.
type server struct {
	link    *link
	peer    Peer
	out     *sender
	work    chan work // hands a call to an idle worker
	idle    atomic.Int32
	workers sync.WaitGroup

	// Guarded by out.mu; changes are signalled on out.spaceFreed:
	calls  int // calls being answered
	bodies int // bytes of their requests
	dead   bool
	parted bool // a goAway was sent
	last   bool // the caller has sent a last frame: no request follows
}

// work is one call to be answered.
type work struct {
	id     uint32
	method uint8
	millis uint32
	body   *[]byte // buffer from Port.bodies
}

// serve answers calls until the link is cut, and returns when all its workers have ended.
func (p *Port) serve(l *link) {
	s := &server{link: l, peer: l.peer, out: newSender(l.tls, l.cut), work: make(chan work)}
	s.workers.Go(func() { s.out.run(l.ctx.Done()) }) // ends with the link
	l.setCallbacks(func() error { return s.out.tick(l.raw.writes.Load()) }, s.fail)
	p.mu.Lock()
	l.server = s
	p.mu.Unlock()
	l.cut(s.read())
	s.workers.Wait()
}

func (s *server) fail() {
	s.out.mu.Lock()
	s.dead = true
	s.out.spaceFreed.Broadcast()
	s.out.mu.Unlock()
}

// read takes calls and hands them to workers until there is an error.
func (s *server) read() error {
	r := bufio.NewReaderSize(s.link.tls, readBuffer)
	for {
		f, err := readFrame(r, true)
		if err != nil {
			return err
		}
		if f.kind == ping {
			if err := s.pong(); err != nil {
				return err
			}
			continue
		}
		if f.kind == last {
			s.out.mu.Lock()
			s.last = true
			s.out.mu.Unlock()
			continue
		}
		tooMuch := !s.peer.Admitted && f.size > maxGuestBody
		if tooMuch { // skip the body, so that the connection survives to carry the refusal
			if _, err := r.Discard(f.size); err != nil {
				return err
			}
			f.size = 0
		}
		if err := s.reserve(f.size); err != nil {
			return err
		}
		body := s.link.port.bodies.Get().(*[]byte)
		if *body, err = readBody(r, (*body)[:0], f.size); err != nil {
			return err
		}
		w := work{id: f.id, method: f.detail, millis: f.millis, body: body}
		switch {
		case f.kind == void:
			s.reply(w, nil, cloakroom.ErrUnavailable)
		case tooMuch:
			s.reply(w, nil, cloakroom.ErrDenied)
		default:
			s.dispatch(w)
		}
	}
}

// pong answers a ping, unless the peer reads no answers.
func (s *server) pong() error {
	s.out.mu.Lock()
	if s.out.queued > s.link.port.cfg.backlog {
		s.out.mu.Unlock()
		return errNotRead
	}
	s.out.add(frame{kind: pong}, nil)
	s.out.flush(false, false) // unlocks
	return nil
}

// reserve waits until the connection's limits allow one more call with a body of size bytes, and then
// counts that call. reply releases it.
func (s *server) reserve(size int) error {
	s.out.mu.Lock()
	defer s.out.mu.Unlock()
	most, calls := s.link.port.cfg.bodies, maxInFlight
	if !s.peer.Admitted {
		calls = maxGuestCalls
	}
	for !s.dead && (s.calls >= calls || s.calls > 0 && s.bodies+size > most || s.out.writing && s.out.queued > most) {
		s.out.spaceFreed.Wait()
	}
	if s.dead {
		return s.link.causeOr(errFinished)
	}
	s.calls++
	s.bodies += size
	return nil
}

func (s *server) dispatch(w work) {
	select {
	case s.work <- w:
	default:
		s.workers.Go(func() { s.worker(w) }) // ends with the link at the latest
	}
}

// worker answers w, and then further calls until the link is cut or too many workers are idle.
// Workers are reused because their stacks have already grown to the size that Handle needs.
func (s *server) worker(w work) {
	for {
		s.answer(w)
		if s.idle.Add(1) > maxIdleWorkers {
			s.idle.Add(-1)
			return
		}
		select {
		case w = <-s.work:
			s.idle.Add(-1)
		case <-s.link.ctx.Done():
			return
		}
	}
}

// allowedMethods returns the methods that the caller may use if it is not a member.
func (s *server) allowedMethods() []uint8 {
	switch s.link.kind {
	case expiredGuest:
		return s.link.port.cfg.LateMethods
	case newcomer:
		return s.link.port.cfg.Newcomers
	default:
		return s.link.port.cfg.Guests
	}
}

func (s *server) answer(w work) {
	ctx, cancel := context.WithTimeout(s.link.ctx, time.Duration(w.millis)*time.Millisecond)
	defer cancel()
	cfg := &s.link.port.cfg
	if !s.peer.Admitted && !slices.Contains(s.allowedMethods(), w.method) {
		s.reply(w, nil, cloakroom.ErrDenied)
		return
	}
	body, err := cfg.Handle(ctx, s.peer, w.method, *w.body)
	if err == nil && len(body) > MaxMessage {
		err = fmt.Errorf("reply of %d bytes: %w", len(body), cloakroom.ErrOutcomeUnknown)
	}
	if err != nil && outcomeOf(err) == outcomeUnknown && s.link.port.logLimiter.first(logKey{s.peer.Node, "call"}) {
		cfg.Logger.Warn("call failed", "node", s.peer.Node, "method", w.method, "error", err)
	}
	s.link.port.served.Add(1)
	s.reply(w, body, err)
}

var errNotRead = errors.New("the peer asks and does not read the answers")

// reply queues and flushes the answer to w, and releases the capacity that reserve took for it.
func (s *server) reply(w work, body []byte, err error) {
	f := frame{id: w.id, kind: reply}
	if err != nil {
		f.kind, f.detail, body = failure, uint8(outcomeOf(err)), nil
	}
	s.out.mu.Lock()
	s.calls--
	s.bodies -= len(*w.body)
	if s.dead {
		s.out.mu.Unlock()
		return
	}
	s.out.add(f, body)
	overflow := s.out.queued > s.link.port.cfg.backlog
	s.out.flush(true, s.calls > 0) // unlocks
	if overflow {
		s.link.cut(errNotRead)
	}
	if cap(*w.body) <= maxReusedBuffer {
		s.link.port.bodies.Put(w.body)
	}
}

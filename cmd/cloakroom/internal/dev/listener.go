package dev

import (
	"context"
	"net"
	"sync"
)

// sharedListener keeps a port open while the servers on it come and go. A connection
// that arrives between two servers waits, and is not refused.
type sharedListener struct {
	listener  net.Listener
	accepted  chan accepted
	ctx       context.Context
	cancel    context.CancelFunc
	accepting sync.WaitGroup
}

type accepted struct {
	conn net.Conn
	err  error
}

func shareListener(listener net.Listener) *sharedListener {
	s := &sharedListener{listener: listener, accepted: make(chan accepted)}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.accepting.Go(func() { // close ends it
		for s.ctx.Err() == nil {
			conn, err := listener.Accept()
			select {
			case s.accepted <- accepted{conn, err}:
			case <-s.ctx.Done():
				if err == nil {
					conn.Close() // no server has seen it
				}
			}
		}
	})
	return s
}

func (s *sharedListener) close() {
	s.cancel()
	s.listener.Close()
	s.accepting.Wait()
}

// borrow returns a listener for one server. Closing it leaves the port open.
func (s *sharedListener) borrow() net.Listener {
	b := &borrowedListener{Listener: s.listener, accepted: s.accepted}
	b.ctx, b.cancel = context.WithCancel(s.ctx)
	return b
}

type borrowedListener struct {
	net.Listener
	accepted <-chan accepted
	ctx      context.Context
	cancel   context.CancelFunc
}

// Accept implements net.Listener.
func (b *borrowedListener) Accept() (net.Conn, error) {
	if b.ctx.Err() == nil {
		select {
		case a := <-b.accepted:
			return a.conn, a.err
		case <-b.ctx.Done():
		}
	}
	return nil, net.ErrClosed
}

// Close implements net.Listener.
func (b *borrowedListener) Close() error {
	b.cancel()
	return nil
}

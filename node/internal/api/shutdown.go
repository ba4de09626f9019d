package api

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"syscall"
	"time"
)

const (
	// handshakeGrace is how long Close waits for TCP handshakes that are in progress: one slow round trip.
	handshakeGrace = 250 * time.Millisecond
	// closePollInterval is how often Close checks whether the connections are gone.
	closePollInterval = time.Millisecond
)

// tcpListener has the methods of a [net.TCPListener] that Close needs.
type tcpListener interface {
	syscall.Conn
	SetDeadline(time.Time) error
}

// DisableKeepAlives makes every further reply the last one of its connection. Callers then move to another node between
// two requests, and Close loses none of their requests. New connections are still served.
func (s *Server) DisableKeepAlives() { s.leaving.Store(true) }

// Close shuts the server down gracefully. It refuses new connections, ends the streams, answers the requests on
// existing connections, and waits until these are closed. If ctx ends first, it closes the remaining
// connections and returns ctx's error.
func (s *Server) Close(ctx context.Context) error {
	s.end()
	graceful := s.leaving.Swap(true)
	if s.opened.Swap(true) {
		s.stopAccepting(graceful)
		s.serveLast(ctx)
	} else {
		close(s.accepted)
	}
	s.closing.Store(true)
	// net/http regards a connection on the direct path as idle, and would not wait for it.
	err := errors.Join(s.Quiesce(ctx), s.http.Shutdown(ctx))
	s.listener.Close() // closed already unless Serve never ran
	if err != nil && ctx.Err() != nil {
		s.http.Close() // the listener is closed; nothing more can be done
		return fmt.Errorf("close the API server: %w", ctx.Err())
	}
	return nil
}

// stopAccepting makes the accept loop end once it has accepted every queued connection. With graceful, the loop
// also waits for handshakes in progress. If the kernel cannot refuse new connections meanwhile, the loop ends
// immediately and queued connections are reset.
func (s *Server) stopAccepting(graceful bool) {
	s.refusing.Store(true)
	l, ok := s.listener.(tcpListener)
	if !ok || refuseNew(l) != nil {
		s.listener.Close() // nothing is accepted afterwards either way
		return
	}
	wait := closePollInterval
	if graceful {
		wait = handshakeGrace
	}
	l.SetDeadline(time.Now().Add(wait)) // it fails if the loop has ended
}

// acceptDone reports whether err, an error of Accept, should end the accept loop after stopAccepting. If the
// deadline has passed while connections are still queued, it extends the deadline.
func (s *Server) acceptDone(err error) bool {
	if !s.refusing.Load() {
		return false
	}
	l, ok := s.listener.(tcpListener)
	if !ok || !errors.Is(err, os.ErrDeadlineExceeded) {
		return errors.Is(err, net.ErrClosed)
	}
	if !anyWaiting(l) {
		return true
	}
	l.SetDeadline(time.Now().Add(closePollInterval)) // it fails if the loop has ended
	return false
}

// serveLast waits until every connection has had its last reply, and closes idle ones. net/http's Shutdown
// would drop a request that it has just read.
func (s *Server) serveLast(ctx context.Context) {
	select {
	case <-s.accepted:
	case <-ctx.Done():
		return
	}
	poll := time.NewTicker(closePollInterval)
	defer poll.Stop()
	for s.closeIdle() > 0 {
		select {
		case <-poll.C:
		case <-ctx.Done():
			return
		}
	}
}

// closeIdle closes the idle connections, and returns how many others remain.
func (s *Server) closeIdle() (left int) {
	s.mu.Lock()
	var idle []*conn
	for c := range s.conns {
		if c.idle() {
			idle = append(idle, c)
		}
	}
	left = len(s.conns) - len(idle)
	s.mu.Unlock()
	for _, c := range idle {
		c.Close() // it has no request
	}
	return left
}

// Abort stops the server as a crash would: it closes the listener and every connection immediately, and sends no
// more replies. Handlers may still be running; [Server.Quiesce] waits for them.
func (s *Server) Abort() {
	s.closing.Store(true)
	s.end()
	s.http.Close()
	s.listener.Close() // closed already unless Serve never ran
}

// Quiesce waits until no handler is running, so that their memory can be freed. Call it after Abort or Close:
// later requests are then refused before they use that memory. It returns ctx's error if ctx ends first.
func (s *Server) Quiesce(ctx context.Context) error {
	ticker := time.NewTicker(time.Millisecond)
	defer ticker.Stop()
	for s.inFlight.Load() > 0 || s.streams.open.Load() > 0 {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return fmt.Errorf("wait for requests under way: %w", ctx.Err())
		}
	}
	return nil
}

// Serve answers requests until Close is called, and then returns nil. Otherwise it returns the listener's error.
func (s *Server) Serve() error {
	if s.opened.Swap(true) {
		return nil // Close came first
	}
	defer close(s.accepted)
	err := s.http.Serve(limitListener{s.listener, s})
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return fmt.Errorf("serve: %w", err)
}

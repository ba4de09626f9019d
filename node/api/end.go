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
	// halfOpen is how long connections that the kernel was opening when the end
	// came have to be open: a round trip, and a long one.
	halfOpen = 250 * time.Millisecond
	// endLook is how often the end looks whether connections are gone.
	endLook = time.Millisecond
)

// tcpListener is what a [net.TCPListener] can do beside accepting.
type tcpListener interface {
	syscall.Conn
	SetDeadline(time.Time) error
}

// Farewell has every answer from now on be the last one of its connection, so
// that callers go elsewhere between two requests and none of theirs is lost
// when Close comes. New connections are still served.
func (s *Server) Farewell() { s.leaving.Store(true) }

// Close has new callers refused, ends the streams, answers those let in
// before, and returns when all are gone. When ctx ends first it closes what is
// left and returns ctx's error.
func (s *Server) Close(ctx context.Context) error {
	s.end()
	patient := s.leaving.Swap(true)
	if s.opened.Swap(true) {
		s.refuse(patient)
		s.serveLast(ctx)
	} else {
		close(s.accepted)
	}
	s.closing.Store(true)
	// net/http takes a connection on the direct path for idle, and would not wait for it.
	err := errors.Join(s.Quiesce(ctx), s.http.Shutdown(ctx))
	s.listener.Close() //nolint:errcheck // closed already unless Serve never ran
	if err != nil && ctx.Err() != nil {
		s.http.Close() //nolint:errcheck // the listener is closed; connections are on their own
		return fmt.Errorf("close front door: %w", ctx.Err())
	}
	return nil
}

// refuse has the accept loop end when it has taken every connection that was
// opened so far. Where the kernel can't refuse new ones meanwhile the loop ends
// immediately, and those that it had not taken are reset.
func (s *Server) refuse(patient bool) {
	s.refusing.Store(true)
	l, ok := s.listener.(tcpListener)
	if !ok || refuseNew(l) != nil {
		s.listener.Close() //nolint:errcheck // nobody comes any more, whatever it says
		return
	}
	wait := endLook
	if patient {
		wait = halfOpen
	}
	l.SetDeadline(time.Now().Add(wait)) //nolint:errcheck // it fails if the loop has ended
}

// allTaken reports whether err, of Accept, is the end that refuse asked for.
// Time may be up before the loop has taken all; then it gets more.
func (s *Server) allTaken(err error) bool {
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
	l.SetDeadline(time.Now().Add(endLook)) //nolint:errcheck // as in refuse
	return false
}

// serveLast returns when every connection has had its last answer, and those
// on which no request comes are closed. net/http's Shutdown would drop a
// request that it has just read.
func (s *Server) serveLast(ctx context.Context) {
	select {
	case <-s.accepted:
	case <-ctx.Done():
		return
	}
	look := time.NewTicker(endLook)
	defer look.Stop()
	for s.closeSilent() > 0 {
		select {
		case <-look.C:
		case <-ctx.Done():
			return
		}
	}
}

// closeSilent closes the connections that nobody says anything on, and returns
// how many others there are.
func (s *Server) closeSilent() (left int) {
	s.mu.Lock()
	var silent []*conn
	for c := range s.conns {
		if c.silent() {
			silent = append(silent, c)
		}
	}
	left = len(s.conns) - len(silent)
	s.mu.Unlock()
	for _, c := range silent {
		c.Close() //nolint:errcheck // nothing was asked on it
	}
	return left
}

// Cut ends the front door the way a crash does: the listener and every
// connection are closed immediately, and nobody gets an answer any more. Handlers
// may still run; [Server.Quiesce] waits for them.
func (s *Server) Cut() {
	s.closing.Store(true)
	s.end()
	s.http.Close()     //nolint:errcheck // connections are on their own
	s.listener.Close() //nolint:errcheck // closed already unless Serve never ran
}

// Quiesce waits until no handler is running, so that memory they use can go.
// It is called after Cut or Close; a request that comes later is refused before
// it touches any. It returns ctx's error when that ends first.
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

// Serve answers requests until Close. It returns nil after Close, and
// otherwise why the listener failed.
func (s *Server) Serve() error {
	if s.opened.Swap(true) {
		return nil // closed before it was opened
	}
	defer close(s.accepted)
	err := s.http.Serve(doorway{s.listener, s})
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return fmt.Errorf("serve: %w", err)
}

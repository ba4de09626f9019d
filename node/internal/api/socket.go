package api

import (
	"errors"
	"net"
	"os"
	"sync/atomic"
	"time"
)

// socket is an accepted connection that passes deadlines to the poller only when necessary. net/http changes
// them five times per request, and here each change is one atomic store. If a deadline from an earlier call
// fires too soon, Read or Write arms the current deadline and continues.
//
// SetReadDeadline and SetWriteDeadline affect the next Read and Write. They do not interrupt one that is in
// progress, but Close does.
type socket struct {
	net.Conn
	base time.Time // monotonic origin of the times below

	readWant, writeWant   atomic.Int64 // ns since base, 0: none
	readArmed, writeArmed int64        // the poller's deadlines; owned by the reading and the writing goroutine

	readAhead readAhead
}

func newSocket(c net.Conn) *socket { return &socket{Conn: c, base: time.Now()} }

func (s *socket) SetDeadline(t time.Time) error {
	s.readWant.Store(s.since(t))
	s.writeWant.Store(s.since(t))
	return nil
}

func (s *socket) SetReadDeadline(t time.Time) error {
	s.readWant.Store(s.since(t))
	return nil
}

func (s *socket) SetWriteDeadline(t time.Time) error {
	s.writeWant.Store(s.since(t))
	return nil
}

// readWithin sets the read deadline to d from now.
func (s *socket) readWithin(d time.Duration) { s.readWant.Store(s.in(d)) }

// in returns the time d from now, in nanoseconds since base.
func (s *socket) in(d time.Duration) int64 { return int64(time.Since(s.base) + d) }

// since converts a deadline to nanoseconds since base. The zero time gives 0, and any time before base gives 1.
func (s *socket) since(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return max(int64(t.Sub(s.base)), 1)
}

func (s *socket) at(ns int64) time.Time {
	if ns == 0 {
		return time.Time{}
	}
	return s.base.Add(time.Duration(ns))
}

func (s *socket) Read(p []byte) (int, error) {
	for {
		want := s.readWant.Load()
		if want != 0 && (s.readArmed == 0 || want < s.readArmed) {
			s.armRead(want)
		}
		n, err := s.readAhead.read(s.Conn, p)
		if err == nil || n > 0 || s.readArmed == want || !errors.Is(err, os.ErrDeadlineExceeded) {
			return n, err
		}
		s.armRead(want) // an outdated deadline has fired
	}
}

func (s *socket) armRead(want int64) {
	s.readArmed = want
	s.Conn.SetReadDeadline(s.at(want)) // the Read that follows reports a closed connection
}

func (s *socket) Write(p []byte) (int, error) {
	written := 0
	for {
		want := s.writeWant.Load()
		if want != 0 && (s.writeArmed == 0 || want < s.writeArmed) {
			s.armWrite(want)
		}
		n, err := s.Conn.Write(p[written:])
		written += n
		if err == nil || s.writeArmed == want || !errors.Is(err, os.ErrDeadlineExceeded) {
			return written, err
		}
		s.armWrite(want)
	}
}

func (s *socket) armWrite(want int64) {
	s.writeArmed = want
	s.Conn.SetWriteDeadline(s.at(want))
}

// CloseWrite ends our side of the connection.
func (s *socket) CloseWrite() error {
	if half, ok := s.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}

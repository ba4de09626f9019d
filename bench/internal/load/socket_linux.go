package load

import (
	"context"
	"crypto/tls"
	"errors"
	"net"

	"golang.org/x/sys/unix"
)

// socket is a non-blocking connection that Go's poller does not watch.
type socket struct {
	net.Conn // used until the handshake is over, then nil
	fd       int
	tls      *tls.Conn // reads and writes through this socket; nil without TLS
	records  []byte    // the current request as TLS records
}

func dialSocket(ctx context.Context, addr string, secure *tls.Config) (*socket, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	defer conn.Close() // a copy of its descriptor stays open
	s := &socket{Conn: conn}
	if secure != nil {
		s.tls = tls.Client(s, secure)
		if err := s.tls.HandshakeContext(ctx); err != nil {
			return nil, err
		}
	}
	s.Conn = nil
	raw, err := conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		return nil, err
	}
	closed := raw.Control(func(fd uintptr) { s.fd, err = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0) })
	return s, errors.Join(closed, err)
}

// encode returns the bytes to write for a request. They are valid until the next call.
func (s *socket) encode(request []byte) ([]byte, error) {
	if s.tls == nil {
		return request, nil
	}
	s.records = s.records[:0]
	_, err := s.tls.Write(request)
	return s.records, err
}

// receive reads bytes of a reply, or returns EAGAIN.
func (s *socket) receive(b []byte) (int, error) {
	if s.tls == nil {
		return s.Read(b)
	}
	return s.tls.Read(b)
}

// Read reads from the wire. EAGAIN is a temporary error, after which crypto/tls can go on.
func (s *socket) Read(b []byte) (int, error) {
	if s.Conn != nil {
		return s.Conn.Read(b)
	}
	n, err := unix.Read(s.fd, b)
	if n == 0 && err == nil {
		return 0, errors.New("the server closed the connection")
	}
	return max(n, 0), err
}

// Write collects records, because crypto/tls cannot go on after a short write.
func (s *socket) Write(b []byte) (int, error) {
	if s.Conn != nil {
		return s.Conn.Write(b)
	}
	s.records = append(s.records, b...)
	return len(b), nil
}

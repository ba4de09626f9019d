package gateway

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"
	"golang.org/x/net/netutil"
	"golang.org/x/time/rate"

	"cloakroom/internal/wait"
)

// A mail is in memory from its first byte until the upstream has answered. These limits bound that memory.
const (
	maxMailBytes   = 25 << 20
	maxConnections = 256       // further ones wait
	smallMailBytes = 256 << 10 // a larger mail must first get a slot in Relay.large
	maxLargeMails  = 4

	maxRecipients = 100 // the least that RFC 5321 allows
	mailTimeout   = 5 * time.Minute
)

// Relay is the SMTP server of a gateway. It has no queue, and accepts a mail only after the upstream has accepted it.
type Relay struct {
	*Server
	smtp     *smtp.Server
	limiters map[*Sender]*rate.Limiter
	large    chan struct{} // has one item for each large mail
	pool     upstreamPool

	stopping atomic.Bool
	busy     atomic.Int64 // mails that have begun, and have no answer yet
}

// NewRelay returns the relay of the section mail. With a certificate it offers STARTTLS, and takes a login only after that.
func (s *Server) NewRelay(certificate *tls.Config) *Relay {
	r := &Relay{Server: s, limiters: map[*Sender]*rate.Limiter{}, large: make(chan struct{}, maxLargeMails)}
	limit := s.cfg.Mail.Upstream.maxConnections
	r.pool = upstreamPool{make(chan struct{}, limit), make(chan *smtp.Client, limit)}
	for _, sender := range s.cfg.Mail.Senders {
		r.limiters[sender] = rate.NewLimiter(rate.Limit(sender.rate.People)/rate.Limit(sender.rate.Seconds), sender.rate.People)
	}
	r.smtp = smtp.NewServer(smtp.BackendFunc(func(*smtp.Conn) (smtp.Session, error) { return &mailSession{relay: r}, nil }))
	r.smtp.Domain, r.smtp.TLSConfig, r.smtp.AllowInsecureAuth = "cloakroom", certificate, certificate == nil
	r.smtp.MaxMessageBytes, r.smtp.MaxRecipients = maxMailBytes, maxRecipients
	r.smtp.MaxLineLength = smallMailBytes // some programs send HTML as one line
	r.smtp.ErrorLog = slog.NewLogLogger(s.log.Handler(), slog.LevelWarn)
	return r
}

// Serve answers the connections of a listener until Shutdown or Close.
func (r *Relay) Serve(l net.Listener) error {
	return r.smtp.Serve(idleListener{netutil.LimitListener(l, maxConnections)})
}

// Shutdown refuses new mails, waits for those that have begun, and then closes the relay.
func (r *Relay) Shutdown(ctx context.Context) error {
	r.stopping.Store(true)
	if !wait.Until(ctx, mailTimeout, func() bool { return r.busy.Load() == 0 }) {
		return context.DeadlineExceeded
	}
	return r.Close()
}

// Close ends all connections.
func (r *Relay) Close() error { return r.smtp.Close() }

type idleListener struct{ net.Listener }

func (l idleListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return idleConn{conn, mailTimeout}, err
}

// idleConn closes itself when one read or write takes too long. After its own timeout, go-smtp would read
// the rest of a mail as commands, and the client of go-smtp has no timeout for sending the data.
type idleConn struct {
	net.Conn
	timeout time.Duration
}

func (c idleConn) Read(b []byte) (int, error)  { return c.within(c.Conn.Read, b) }
func (c idleConn) Write(b []byte) (int, error) { return c.within(c.Conn.Write, b) }

func (c idleConn) within(transfer func([]byte) (int, error), b []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.timeout)) // on a closed connection, the transfer fails too
	n, err := transfer(b)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		_ = c.Close()
	}
	return n, err
}

// mailReader makes a large mail wait for a slot in Relay.large. Its sender waits too, because nobody reads the connection.
type mailReader struct {
	data   io.Reader
	places chan struct{}
	read   int
	large  bool
}

func (m *mailReader) Read(b []byte) (int, error) {
	if m.read >= smallMailBytes && !m.large {
		select {
		case m.places <- struct{}{}:
			m.large = true
		case <-time.After(mailTimeout):
			return 0, errBusy
		}
	}
	n, err := m.data.Read(b[:min(len(b), smallMailBytes)])
	m.read += n
	return n, err
}

func (m *mailReader) release() {
	if m.large {
		<-m.places
	}
}

// AuthMechanisms has LOGIN for the programs that know nothing else, such as those of .NET.
func (s *mailSession) AuthMechanisms() []string { return []string{sasl.Plain, sasl.Login} }

// Auth takes an application's id and secret.
func (s *mailSession) Auth(mechanism string) (sasl.Server, error) {
	check := func(_, id, secret string) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.app = s.relay.cfg.authenticate(id, secret)
		if s.app == nil {
			s.relay.log.Info("a login at the relay was refused", "reason", "the application's id or its secret is wrong")
			return smtp.ErrAuthFailed
		}
		return nil
	}
	switch mechanism {
	case sasl.Plain:
		return sasl.NewPlainServer(check), nil
	case sasl.Login:
		return &loginServer{check: check}, nil
	}
	return nil, smtp.ErrAuthUnknownMechanism
}

// loginServer is the mechanism LOGIN, of which go-sasl has only the client.
type loginServer struct {
	check func(identity, username, password string) error
	user  []byte
}

func (l *loginServer) Next(response []byte) (challenge []byte, done bool, _ error) {
	switch {
	case l.user != nil:
		return nil, true, l.check("", string(l.user), string(response))
	case response == nil:
		return []byte("Username:"), false, nil
	}
	l.user = response
	return []byte("Password:"), false, nil
}

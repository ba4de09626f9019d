package operator

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom/internal/httpspec"
)

// Server serves the operator API on one listener.
type Server struct {
	cfg   Config
	log   *slog.Logger
	table []route
	http  *http.Server
	ended chan error // receives the result of Serve

	ctx     context.Context // parent of all requests; canceled when Close stops waiting
	cancel  context.CancelFunc
	running sync.WaitGroup // requests in flight
	audited auditedCalls
	started atomic.Bool
	closing sync.Once
}

// headerTimeout bounds the TLS handshake, and the reading of a request's header.
const headerTimeout = 5 * time.Second

// New returns a Server. Call [Server.Start] to serve requests.
func New(cfg Config) (*Server, error) {
	cfg, err := cfg.fill()
	if err != nil {
		return nil, fmt.Errorf("build operator listener: %w", err)
	}
	s := &Server{cfg: cfg, log: cfg.Logger, ended: make(chan error, 1)}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.table = cfg.Mux.withHealth()
	s.http = httpspec.NewServer(s, s.log)
	s.http.ReadHeaderTimeout, s.http.IdleTimeout, s.http.ConnState = headerTimeout, cfg.Limits.Idle, onState
	s.http.ReadTimeout, s.http.WriteTimeout = cfg.Limits.Request, cfg.Limits.Request+headerTimeout
	s.http.BaseContext = func(net.Listener) context.Context { return s.ctx }
	s.http.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		return context.WithValue(ctx, connKey{}, baseConn(c))
	}
	return s, nil
}

// Start serves requests in the background until Close.
func (s *Server) Start() {
	s.started.Store(true)
	go func() { s.ended <- s.http.Serve(newListener(s.cfg)) }() // Close ends it and waits
}

// Close stops accepting connections and waits for requests in flight. When ctx ends, it cancels them. No
// request is running when it returns. A second call does nothing.
func (s *Server) Close(ctx context.Context) (err error) {
	s.closing.Do(func() {
		err = s.http.Shutdown(ctx)
		if err != nil {
			s.http.Close() // close the connections that are still open
		}
		s.cancel()
		s.running.Wait()
		s.cfg.Listener.Close() // closed already unless Start never ran
		if !s.started.Load() {
			return
		}
		if served := <-s.ended; !errors.Is(served, http.ErrServerClosed) {
			err = errors.Join(err, served)
		}
	})
	return err
}

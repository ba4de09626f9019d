package api

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"hash/maphash"
	"log/slog"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom/internal/httpspec"
	"cloakroom/internal/tlsrecord"
	"cloakroom/internal/wait"
	"cloakroom/node/internal/access"
	"cloakroom/securemem"
)

// Server is the API server on one listener.
type Server struct {
	callers Callers
	monitor Monitor
	routes  *Routes
	pool    *securemem.Pool
	limits  Limits
	tls     *tls.Config
	log     *slog.Logger
	observe func(call string, status int, took time.Duration)
	counts  *Counts
	fixed   func(method, path string) []byte
	direct  bool // plain requests take the direct path; only tests turn it off

	reads *wait.Reads
	turns *Turns

	browser       *browser // nil: this is the API for services
	mayRebalance  func(*access.Caller) bool
	exchangeCode  CodeExchanger
	publicMetrics func(refusal error) http.Handler

	streams streams
	ending  context.Context // canceled when the streams must end
	end     context.CancelFunc

	listener  net.Listener
	http      *http.Server
	exchanges sync.Pool // pool of *exchange; they hold no plaintext

	opened      atomic.Bool   // Serve or Close was called
	leaving     atomic.Bool   // every answer is the last of its connection
	refusing    atomic.Bool   // new connections are refused
	accepted    chan struct{} // closed when the accept loop has ended
	closing     atomic.Bool   // new requests are refused
	inFlight    atomic.Int64
	maxRequests atomic.Int64 // Limits.Requests
	requests    atomic.Uint64
	shed        atomic.Uint64
	refused     atomic.Uint64

	evicted, congested atomic.Uint64
	monitoring         atomic.Int64 // health checks and scrapes that are over the limit

	mu       sync.Mutex
	conns    map[*conn]struct{} // open connections
	maxConns int                // Limits.Connections

	admission admission
}

// Stats are the server's counters.
type Stats struct {
	Connections int    // open connections
	InFlight    int    // requests being served
	Requests    uint64 // requests begun
	Shed        uint64 // requests refused because too many were being served
	Refused     uint64 // connections refused because too many were open
	Streams     int    // event streams being served
	Dropped     uint64 // streams ended because the caller did not read

	Congested        uint64 // requests that failed, in whole or in part, because guarded memory or a queue was full
	Evicted          uint64 // unauthenticated or idle connections that were closed for new ones
	StreamsOverLimit uint64 // refused by Limits.Streams
	StreamsOverEach  uint64 // refused by Limits.StreamsEach
}

// New returns a server. Call [Server.Serve] to start it.
func New(cfg Config) (*Server, error) {
	cfg, err := cfg.clone()
	if err != nil {
		return nil, fmt.Errorf("build the API server: %w", err)
	}
	s := &Server{
		callers:  cfg.Callers,
		monitor:  cfg.Monitor,
		routes:   cfg.Routes,
		pool:     cfg.Pool,
		limits:   cfg.Limits,
		tls:      cfg.TLS,
		log:      cfg.Logger,
		observe:  cfg.Observe,
		counts:   cfg.Counts,
		fixed:    cfg.Fixed,
		direct:   true,
		listener: cfg.Listener,
		conns:    make(map[*conn]struct{}),
		accepted: make(chan struct{}),
	}
	s.exchangeCode, s.publicMetrics = cfg.ExchangeCode, cfg.PublicMetrics
	s.mayRebalance = cfg.MayRebalance
	s.reads = cfg.Reads
	s.turns = cfg.Turns
	if cfg.Browser != nil {
		s.browser = &browser{script: newScript(cfg.Browser.Script), demo: cfg.Browser.Demo, maxBytes: int64(cfg.Pool.Stats().Total / 4)}
	}
	s.streams.named, s.maxConns = make(map[string]int), cfg.Limits.Connections
	s.streams.limit, s.streams.each = cfg.Limits.Streams, cfg.Limits.StreamsEach
	s.maxRequests.Store(int64(cfg.Limits.Requests))
	s.ending, s.end = context.WithCancel(context.Background())
	s.admission = admission{files: cfg.Files, seed: maphash.MakeSeed()}
	s.exchanges.New = func() any { return newExchange(s) }
	s.http = httpspec.NewServer(s, s.log)
	s.http.ReadHeaderTimeout, s.http.IdleTimeout, s.http.ConnState = s.limits.Header, s.limits.Idle, s.onState
	s.http.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		return context.WithValue(ctx, connKey{}, baseConn(c))
	}
	return s, nil
}

// Limit changes how many connections, requests and streams are served at the same time, and ignores the other
// limits. It interrupts nothing that exceeds a new limit. If limits is invalid, it changes nothing and returns
// an error.
func (s *Server) Limit(limits Limits) error {
	limits.fill()
	if err := limits.check(); err != nil {
		return err
	}
	s.maxRequests.Store(int64(limits.Requests))
	s.mu.Lock()
	s.maxConns = limits.Connections
	s.mu.Unlock()
	s.streams.mu.Lock()
	defer s.streams.mu.Unlock()
	s.streams.limit, s.streams.each = limits.Streams, limits.StreamsEach
	return nil
}

// Stats returns the counters.
func (s *Server) Stats() Stats {
	s.mu.Lock()
	open := len(s.conns)
	s.mu.Unlock()
	return Stats{
		Connections: open,
		InFlight:    int(s.inFlight.Load()),
		Requests:    s.requests.Load(),
		Shed:        s.shed.Load(),
		Refused:     s.refused.Load(),
		Streams:     int(s.streams.open.Load()),
		Dropped:     s.streams.dropped.Load(),

		Congested:        s.congested.Load(),
		Evicted:          s.evicted.Load(),
		StreamsOverLimit: s.streams.overLimit.Load(),
		StreamsOverEach:  s.streams.overEach.Load(),
	}
}

// connKey finds the connection in a request's context.
type connKey struct{}

func baseConn(c net.Conn) *conn {
	if secure, ok := c.(secureConn); ok {
		return secure.conn
	}
	return c.(*conn)
}

// onState tracks net/http's connection states. While the server closes, it wipes the input, because net/http
// then closes connections without a further Read.
func (s *Server) onState(c net.Conn, state http.ConnState) {
	if state == http.StateIdle || state == http.StateClosed {
		baseConn(c).token.Reset()
	}
	switch {
	case state != http.StateActive && state != http.StateIdle:
	case s.closing.Load():
		baseConn(c).stopReading()
	case state == http.StateIdle:
		baseConn(c).replied(time.Now())
		baseConn(c).phase = turnedIdle
	}
}

// limitListener wraps accepted connections and refuses those over the limit.
type limitListener struct {
	net.Listener
	server *Server
}

func (d limitListener) Accept() (net.Conn, error) {
	for {
		raw, err := d.Listener.Accept()
		switch {
		case err == nil:
			if c := d.server.admit(raw); c != nil {
				return c, nil
			}
		case d.server.acceptDone(err):
			return nil, http.ErrServerClosed
		case !errors.Is(err, os.ErrDeadlineExceeded): // acceptDone has extended the deadline
			return nil, err
		}
	}
}

// wrap returns the conn for raw, and the net.Conn to give to net/http.
func (s *Server) wrap(raw net.Conn) (*conn, net.Conn) {
	c := &conn{server: s, socket: newSocket(raw), maxAge: drawMaxAge()}
	c.direct.conn = c
	c.awaitFirst()
	c.socket.readAhead.attach(raw)
	if s.tls == nil {
		c.Conn = c.socket
		return c, c
	}
	// The Reader passes on one TLS record at a time. It buffers its input, so that costs no extra system calls.
	c.records = &tlsrecord.Reader{Conn: c.socket, OnRecord: c.requestStarted}
	secure := &tlsrecord.Conn{Conn: tls.Server(c.records, s.tls)}
	c.Conn = secure
	return c, secureConn{c, secure}
}

// overloadedReply is sent to a connection over the limit. It fits the send buffer of a new connection, so the
// write does not block.
const overloadedReply = "HTTP/1.1 503 Service Unavailable\r\nRetry-After: 1\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"

func (s *Server) reject(raw net.Conn) {
	if s.tls == nil {
		raw.SetWriteDeadline(time.Now().Add(10 * time.Millisecond))
		raw.Write([]byte(overloadedReply))
	}
	raw.Close()
}

func (s *Server) removeConn(c *conn) {
	s.mu.Lock()
	delete(s.conns, c)
	s.mu.Unlock()
}

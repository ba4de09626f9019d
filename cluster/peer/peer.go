// Package peer implements a node's cluster port: one listener for all traffic between nodes. Connections
// use TLS 1.3 with certificates of the cluster's CA on both sides. In a hello exchange after the TLS
// handshake, each side names itself, and the dialler names the node that it wants.
//
// [Open] starts a [Port]. [Port.Call] sends a request to another node, whose [Config.Handle] answers it.
// [Port.Stream] provides the connections of one raft replica, and [Port.DialGossip] those for gossip.
// Call [Port.Review] whenever the membership changes. To shut down, call [Port.GoAway] and then
// [Port.Close], which closes every connection.
//
// There are four kinds of caller. A member has the cluster's keys and an incarnation that the directory has registered, and may
// use everything. A newcomer has the keys, but need not be registered ([Port.CallNew]). A guest has only a certificate
// ([Port.CallAt], [Port.CallLate]). An unauthenticated caller has no certificate, and may send one request ([AnonymousClient]).
//
// The port does not interpret the bytes that it carries. A silent, slow or hostile peer cannot delay
// the traffic of another. All types are safe for concurrent use.
package peer

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
)

var (
	// ErrUnreachable means that nothing of the call was sent, so it is safe to retry, at the same
	// node or another. It wraps [cloakroom.ErrUnavailable].
	ErrUnreachable = fmt.Errorf("peer not reached: %w", cloakroom.ErrUnavailable)
	// ErrRefused means that one side refused the other in the handshake. It
	// wraps [ErrUnreachable].
	ErrRefused = fmt.Errorf("refused: %w", ErrUnreachable)
	// ErrTLS means that one side rejected the other's certificate. It wraps [ErrRefused].
	ErrTLS error = refusedTLS
)

// Port is the cluster port of a node.
type Port struct {
	cfg            Config
	incarnation    incarnation
	boot           atomic.Uint64
	listener       net.Listener
	tlsCredentials atomic.Pointer[tlsCredentials]
	ctx            context.Context // ends with Close or Cut
	cancel         context.CancelFunc
	running        sync.WaitGroup // every goroutine of the port
	bodies         *sync.Pool     // *[]byte for request bodies; an embedded pool would keep a closed Port alive

	mu           sync.Mutex // guards what follows
	closed       bool
	shuttingDown bool // see GoAway
	links        map[*link]struct{}
	nonMembers   []*link                 // accepted links that have not proven the keys; oldest first
	routes       map[string]*route       // keyed by node
	streams      map[string]*Stream      // keyed by replica
	dialLimiters map[string]*dialLimiter // keyed by address
	leftDials    []*pendingDial          // their callers have timed out
	admissions   uint64                  // number of accepted connections admitted so far

	ticked       atomic.Pointer[time.Time] // time of watch's last tick, on the timers' clock
	made, served atomic.Uint64
	refused      refusalCounts
	logLimiter   logLimiter
}

// Open starts listening on cfg.Listen, and serves connections until the port is closed.
func Open(cfg Config) (*Port, error) {
	if err := cfg.check(); err != nil {
		return nil, fmt.Errorf("open cluster port: %w", err)
	}
	listener, err := cfg.Carrier.Listen(cfg.Listen)
	if err != nil {
		return nil, fmt.Errorf("open cluster port: %w", err)
	}
	if cfg.Advertise == "" {
		cfg.Advertise = listener.Addr().String()
	}
	p := &Port{
		cfg: cfg, listener: listener,
		links: map[*link]struct{}{}, routes: map[string]*route{}, streams: map[string]*Stream{},
		dialLimiters: map[string]*dialLimiter{},
	}
	p.incarnation, _ = parseIncarnation(cfg.Incarnation) // cfg.check has validated it
	p.boot.Store(cfg.Boot)
	p.tlsCredentials.Store(cfg.newTLSCredentials(cfg.Certificate, cfg.Roots))
	p.bodies = new(sync.Pool)
	p.bodies.New = func() any { return new([]byte) }
	p.ctx, p.cancel = context.WithCancel(context.Background())
	now := <-time.NewTimer(0).C
	p.ticked.Store(&now)
	p.running.Go(p.accept) // ends when stop closes the listener
	p.running.Go(p.watch)  // ends with p.ctx
	return p, nil
}

// Addr returns the address that others dial.
func (p *Port) Addr() string { return p.cfg.Advertise }

// SetBoot sets the boot number that the port sends in future handshakes.
func (p *Port) SetBoot(boot uint64) { p.boot.Store(boot) }

// Close closes the listener and every connection, cancels the contexts of running handlers, and waits
// for the port's goroutines. It must not be called from Config.Handle.
func (p *Port) Close() {
	p.stop(false)
	p.running.Wait()
}

// Cut drops everything immediately, like a crash, and does not wait. Close must
// still be called.
func (p *Port) Cut() { p.stop(true) }

// stop closes the listener, links and streams. If hard is set, TCP connections are reset.
func (p *Port) stop(hard bool) {
	p.mu.Lock()
	p.closed = true // from here on no link, stream or goroutine is added
	links, streams := p.openLinks(), p.openStreams()
	p.mu.Unlock()
	p.listener.Close()
	for _, l := range links {
		if hard {
			l.resetOnClose()
		}
		l.cut(net.ErrClosed)
	}
	p.cancel() // after the links: see link.cut
	for _, s := range streams {
		s.Close()
	}
}

// spawn runs f in a goroutine that Close waits for, unless the port is closed.
func (p *Port) spawn(f func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return false
	}
	p.running.Go(f)
	return true
}

// openLinks returns all links. The caller must hold p.mu.
func (p *Port) openLinks() []*link {
	links := make([]*link, 0, len(p.links))
	for l := range p.links {
		links = append(links, l)
	}
	return links
}

// openStreams returns all streams. The caller must hold p.mu.
func (p *Port) openStreams() []*Stream {
	streams := make([]*Stream, 0, len(p.streams))
	for _, s := range p.streams {
		streams = append(streams, s)
	}
	return streams
}

// Review cuts the connections of nodes that are no longer members. It checks accepted connections with
// Admit, outgoing call and gossip connections with Resolve, and both with Pin. Call it whenever the
// directory has changed.
func (p *Port) Review() {
	p.mu.Lock()
	links := p.openLinks()
	p.mu.Unlock()
	for _, l := range links {
		if err := l.review(); err != nil {
			l.cut(err)
		}
	}
}

// Stats are the counters of a port since it was opened.
type Stats struct {
	Connections int               // open now, those in their handshake included
	Calls       uint64            // outgoing calls that were answered
	Served      uint64            // incoming calls that were handled
	Refused     map[string]uint64 // incoming handshakes that failed, by reason
}

// Stats returns the counters of the port.
func (p *Port) Stats() Stats {
	p.mu.Lock()
	open := len(p.links)
	p.mu.Unlock()
	return Stats{
		Connections: open,
		Calls:       p.made.Load(),
		Served:      p.served.Load(),
		Refused:     p.refused.byReason(),
	}
}

package peer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"cloakroom/internal/tlsrecord"
)

// Stream is the stream layer of one raft replica: it accepts and dials that replica's connections.
type Stream struct {
	port     *Port
	cfg      StreamConfig
	endpoint endpoint
	queue    chan net.Conn
	ctx      context.Context // ends with Close
	cancel   context.CancelFunc
	once     sync.Once
}

// Stream opens the stream layer of a local replica. A replica can have only one open stream.
func (p *Port) Stream(cfg StreamConfig) (*Stream, error) {
	var faults []error
	if cfg.Address == "" {
		faults = append(faults, errors.New("no virtual address"))
	}
	if cfg.Locate == nil {
		faults = append(faults, errors.New("no func Locate"))
	}
	if err := errors.Join(append(faults, checkReplica(cfg.Replica))...); err != nil {
		return nil, fmt.Errorf("open stream: %w", err)
	}
	s := &Stream{port: p, cfg: cfg, endpoint: endpoint{cfg.Group, cfg.Generation, cfg.Replica}, queue: make(chan net.Conn, maxQueued)}
	s.ctx, s.cancel = context.WithCancel(p.ctx)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, fmt.Errorf("open stream: %w", net.ErrClosed)
	}
	if p.streams[cfg.Replica] != nil {
		return nil, fmt.Errorf("open stream: replica %q has one", cfg.Replica)
	}
	p.streams[cfg.Replica] = s
	return s, nil
}

// Addr returns the virtual address of the replica.
func (s *Stream) Addr() net.Addr { return virtual(s.cfg.Address) }

// Accept waits for the next connection to this replica. It returns
// [net.ErrClosed] when the stream or the port is closed.
func (s *Stream) Accept() (net.Conn, error) {
	if s.ctx.Err() == nil {
		select {
		case c := <-s.queue:
			return c, nil
		case <-s.ctx.Done():
		}
	}
	return nil, net.ErrClosed
}

// Close ends Accept and Dial, and cuts the connections of this replica in both
// directions.
func (s *Stream) Close() error {
	s.once.Do(func() {
		s.cancel()
		s.port.mu.Lock()
		delete(s.port.streams, s.cfg.Replica)
		links := s.port.openLinks()
		s.port.mu.Unlock()
		for _, l := range links {
			if l.belongsTo(s.cfg.Replica) {
				l.cut(net.ErrClosed)
			}
		}
	})
	return nil
}

// belongsTo reports whether l is a raft connection of the given local replica.
func (l *link) belongsTo(replica string) bool {
	l.port.mu.Lock()
	defer l.port.mu.Unlock()
	if l.accepted {
		return l.kind == raft && l.endpoint.replica == replica
	}
	return l.kind == raft && l.source == replica
}

// deliver queues an accepted raft connection for the Accept of its destination replica.
func (p *Port) deliver(l *link) {
	p.mu.Lock()
	s := p.streams[l.endpoint.replica]
	p.mu.Unlock()
	if s == nil || s.endpoint != l.endpoint {
		l.cut(refusedReplica)
		return
	}
	select {
	case s.queue <- &conn{link: l, local: virtual(s.cfg.Address), remote: virtual(l.source)}:
	default:
		l.cut(refusedTooMany) // the replica is not accepting
	}
	if s.ctx.Err() != nil { // closed meanwhile: Close may have missed this link
		l.cut(net.ErrClosed)
	}
}

// Dial connects to the replica with this virtual address. The timeout is capped at Config.Handshake,
// which is also the default if timeout is not positive. Errors wrap [ErrUnreachable].
func (s *Stream) Dial(virtualAddr string, timeout time.Duration) (net.Conn, error) {
	node, addr, replica, ok := s.cfg.Locate(virtualAddr)
	if !ok {
		return nil, fmt.Errorf("dial replica at %s: %w: not known", virtualAddr, ErrUnreachable)
	}
	if timeout <= 0 {
		timeout = s.port.cfg.Handshake
	}
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	want := endpoint{s.cfg.Group, s.cfg.Generation, replica}
	l, err := s.port.dial(ctx, addr, hello{kind: raft, wantNode: node, want: want, source: s.cfg.Replica})
	if err != nil {
		return nil, fmt.Errorf("dial replica at %s: %w", virtualAddr, err)
	}
	if s.cfg.CheckDialed != nil {
		if err := s.cfg.CheckDialed(l.peer); err != nil {
			l.cut(sourceRefusal(err))
			return nil, fmt.Errorf("dial replica at %s: %w", virtualAddr, sourceRefusal(err))
		}
	}
	if s.ctx.Err() != nil { // closed meanwhile: Close may have missed this link
		l.cut(net.ErrClosed)
	}
	return &conn{link: l, local: virtual(s.cfg.Address), remote: virtual(virtualAddr)}, nil
}

// conn is a raft or gossip connection, as a net.Conn.
type conn struct {
	link          *link
	local, remote virtual
}

func (c *conn) Read(b []byte) (int, error)  { return c.link.tls.Read(b) }
func (c *conn) Write(b []byte) (int, error) { return tlsrecord.Write(c.link.tls, b) }

func (c *conn) Close() error {
	c.link.cut(net.ErrClosed)
	return nil
}

func (c *conn) LocalAddr() net.Addr                { return c.local }
func (c *conn) RemoteAddr() net.Addr               { return c.remote }
func (c *conn) SetDeadline(t time.Time) error      { return c.link.tls.SetDeadline(t) }
func (c *conn) SetReadDeadline(t time.Time) error  { return c.link.tls.SetReadDeadline(t) }
func (c *conn) SetWriteDeadline(t time.Time) error { return c.link.tls.SetWriteDeadline(t) }

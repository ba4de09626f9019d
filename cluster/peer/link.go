package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom/cluster/cert"
)

// link is one connection, during or after its handshake.
type link struct {
	port     *Port
	raw      *countingConn
	tls      *tls.Conn
	accepted bool   // true: accepted by the listener; false: dialled
	origin   string // accepted only: the dialler's [Origin]
	waiting  bool   // accepted while this node's certificate was that of a node awaiting admission
	ctx      context.Context
	cancel   context.CancelFunc

	once  sync.Once
	cause atomic.Pointer[error] // why the link was cut

	// Set once, under Port.mu, at the end of the handshake.
	kind     kind // 0 during the handshake
	peer     Peer
	endpoint endpoint // raft: the replica at the accepting side
	source   string   // raft: the replica at the dialling side
	question []byte   // the request of an unauthenticated caller
	handling bool     // an unauthenticated request is being handled; guarded by Port.mu
	admitSeq uint64   // accepted: the order of admission
	server   *server  // answers the calls of this link; guarded by Port.mu

	onClose func()       // called by cut; guarded by Port.mu
	watch   func() error // called at every tick, and an error cuts the link; guarded by Port.mu
}

// countingConn counts the reads and writes that transferred at least one byte.
type countingConn struct {
	net.Conn
	reads, writes atomic.Uint64
}

func (c *countingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.reads.Add(1)
	}
	return n, err
}

func (c *countingConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	if n > 0 {
		c.writes.Add(1)
	}
	return n, err
}

// track wraps raw in a link and adds it to the port, which may evict a non-member's link.
// If the port is closed, track closes raw and returns nil.
func (p *Port) track(raw net.Conn, accepted bool) *link {
	l := &link{port: p, raw: &countingConn{Conn: raw}, accepted: accepted}
	l.ctx, l.cancel = context.WithCancel(p.ctx)
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		l.cancel()
		raw.Close()
		return nil
	}
	p.links[l] = struct{}{}
	var oldest *link
	if accepted {
		l.origin = Origin(raw.RemoteAddr())
		p.nonMembers = append(p.nonMembers, l)
		if len(p.nonMembers) > p.cfg.NonMembers {
			oldest = p.evictionCandidate()
			p.removeNonMember(oldest)
		}
	}
	p.mu.Unlock()
	if oldest != nil {
		oldest.cut(refusedTooMany)
	}
	return l
}

// removeNonMember removes l from p.nonMembers. The caller must hold p.mu.
func (p *Port) removeNonMember(l *link) {
	if at := slices.Index(p.nonMembers, l); at >= 0 {
		p.nonMembers = slices.Delete(p.nonMembers, at, at+1)
	}
}

// cut closes the link and records the cause; later calls do nothing. It sends no TLS close_notify,
// which could block on a peer that does not read. Truncation is still detected, because every message
// carries its length.
func (l *link) cut(cause error) {
	l.once.Do(func() {
		l.cause.Store(&cause)
		l.raw.Close() // before cancel, so that no cancelled handler's answer is sent
		l.cancel()
		l.port.mu.Lock()
		delete(l.port.links, l)
		l.port.removeNonMember(l)
		onClose := l.onClose
		l.port.mu.Unlock()
		if onClose != nil {
			onClose()
		}
	})
}

// cutAfter cuts the link after timeout, unless keep is called first. keep reports whether it was called in time.
func (l *link) cutAfter(timeout time.Duration, cause error) (keep func() bool) {
	ctx, cancel := context.WithTimeout(l.ctx, timeout)
	stop := context.AfterFunc(ctx, func() { l.cut(cause) })
	return func() bool {
		defer cancel()
		return stop()
	}
}

// setCallbacks sets watch to run at every tick, and onClose to run when the link is cut.
// If the link is already cut, it calls onClose immediately.
func (l *link) setCallbacks(watch func() error, onClose func()) {
	l.port.mu.Lock()
	_, open := l.port.links[l]
	if open {
		l.watch, l.onClose = watch, onClose
	}
	l.port.mu.Unlock()
	if !open && onClose != nil {
		onClose()
	}
}

// causeOr returns the cause for which the link was cut, or err if it was not cut.
func (l *link) causeOr(err error) error {
	if cause := l.cause.Load(); cause != nil {
		return *cause
	}
	return err
}

// resetOnClose makes Close reset the connection, if it is a TCP connection.
func (l *link) resetOnClose() {
	if conn, ok := l.raw.Conn.(*net.TCPConn); ok {
		conn.SetLinger(0)
	}
}

// identify returns the node name in the peer's certificate. TLS has already verified the chain.
func (l *link) identify() (string, error) {
	state := l.tls.ConnectionState()
	if len(state.PeerCertificates) == 0 {
		return "", errors.New("no certificate")
	}
	return cert.NodeOf(state.PeerCertificates[0], l.port.cfg.Cluster)
}

// reviewReplica returns an error if the replica that dialled this link is no longer allowed.
func (l *link) reviewReplica(peer Peer) error {
	p := l.port
	p.mu.Lock()
	s, source := p.streams[l.endpoint.replica], l.source
	p.mu.Unlock()
	switch {
	case s != nil && s.cfg.Admit != nil:
		if why := sourceRefusal(s.cfg.Admit(peer, source)); why != admitted {
			return why
		}
	case p.cfg.Admit(peer.Node, peer.Incarnation) != nil:
		return refusedMember
	}
	return nil
}

// review returns an error if the link's peer is no longer allowed.
func (l *link) review() error {
	p := l.port
	p.mu.Lock()
	peer, kind := l.peer, l.kind
	p.mu.Unlock()
	switch {
	case !kind.member(): // still in its handshake, or not a member's connection
		return nil
	case !p.cfg.pinned(peer.Node, peer.Key):
		return refusedKey
	case l.accepted && kind == raft:
		return l.reviewReplica(peer)
	case l.accepted:
		if p.cfg.Admit(peer.Node, peer.Incarnation) != nil {
			return refusedMember
		}
	case kind == calls || kind == gossip:
		if _, incarnation, ok := p.cfg.Resolve(peer.Node); !ok || incarnation != peer.Incarnation {
			return refusedMember
		}
	}
	return nil
}

package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"time"

	"cloakroom/internal/tlsrecord"
	"cloakroom/internal/wait"
)

// accept accepts connections until the listener is closed. It retries after other errors, with a
// growing pause, because running out of file descriptors is temporary.
func (p *Port) accept() {
	const shortest, longest = 5 * time.Millisecond, time.Second
	pause := shortest
	for {
		raw, err := p.listener.Accept()
		if err == nil {
			pause = shortest
			if l := p.track(raw, true); l != nil && !p.spawn(func() { p.handleConn(l) }) {
				l.cut(net.ErrClosed)
			}
			continue
		}
		if errors.Is(err, net.ErrClosed) || p.ctx.Err() != nil {
			return
		}
		p.cfg.Logger.Warn("cannot accept on the cluster port", "error", err)
		if wait.For(p.ctx, pause) != nil {
			return
		}
		pause = min(2*pause, longest)
	}
}

// handleConn runs the handshakes of an accepted connection, and then serves it according to its kind.
// It returns when the connection is closed, or was handed to a stream or to Config.Gossip.
func (p *Port) handleConn(l *link) {
	inTime := l.cutAfter(p.cfg.Handshake, refusedSlow)
	err := p.acceptHandshake(l, func() {
		if inTime() {
			inTime = l.cutAfter(p.cfg.Handshake, refusedSlow)
		}
	})
	if !inTime() && (err == nil || errors.Is(err, refusedGone)) {
		err = refusedSlow
	}
	if err != nil {
		l.cut(err)
		if errors.Is(err, refusedGone) || errors.Is(err, refusedSlow) {
			err = l.causeOr(err) // prefer the cause for which the link was cut, if any
		}
		p.recordRefusal(l, err)
		return
	}
	switch l.kind {
	case raft:
		p.deliver(l)
	case gossip:
		p.serveGossip(l)
	case unauthenticated:
		p.serveUnauthenticated(l)
	case guest, expiredGuest:
		ctx, cancel := context.WithTimeout(l.ctx, MaxCall) // a guest connects for a single call
		defer cancel()
		defer context.AfterFunc(ctx, func() { l.cut(errFinished) })()
		p.serve(l)
	default:
		p.serve(l)
	}
}

// acceptHandshake runs the accepting side of the TLS handshake and of the hello exchange.
// It calls nextStep after each of the dialler's two turns in the TLS handshake.
func (p *Port) acceptHandshake(l *link, nextStep func()) error {
	l.tls = tls.Server(l.raw, p.listenerConfig(nextStep))
	l.waiting = p.tlsCredentials.Load().waiting
	if err := l.tls.HandshakeContext(l.ctx); err != nil {
		return tlsFailure(err)
	}
	nextStep()
	if l.tls.ConnectionState().NegotiatedProtocol == joinProtocol {
		return p.readUnauthenticated(l)
	}
	h, err := readHello(l.tls)
	if err != nil && !errors.Is(err, errHandshake) {
		return refusedGone
	}
	why := refusedMalformed
	if err == nil {
		why = p.checkHello(l, h)
	}
	reply, why := p.reply(l, h, why)
	if _, err := tlsrecord.Write(l.tls, reply); err != nil && why == admitted {
		return refusedGone
	}
	if why != admitted {
		return why
	}
	return nil
}

// reply encodes the answer to a hello, with a proof if the kind of connection needs one.
// It also returns the final verdict, which is refusedSealed if this node cannot make the proof.
func (p *Port) reply(l *link, h *hello, why refusal) ([]byte, refusal) {
	if why != admitted {
		return (&answer{refusal: why}).append(nil), why
	}
	lineage, _ := p.lineage(h.kind)
	message := (&answer{incarnation: p.incarnation, boot: p.boot.Load(), node: p.cfg.Node, endpoint: h.want, lineage: lineage}).append(nil)
	if h.kind.needsProof() && p.sign(byAnswerer, l.peer.Bound, h.append(nil), message) != nil {
		return (&answer{refusal: refusedSealed}).append(nil), refusedSealed // this node has just lost its keys
	}
	return message, admitted
}

// checkHello checks the dialler's certificate, and then its hello. If both pass, it registers the link.
func (p *Port) checkHello(l *link, h *hello) refusal {
	peer, err := l.peerIdentity()
	switch {
	case err != nil || h.cluster != p.cfg.Cluster:
		return refusedCluster
	case peer.Node != h.node:
		return refusedIdentity
	case l.tls.ConnectionState().NegotiatedProtocol != h.kind.protocol():
		return refusedMalformed
	case h.wantNode != p.cfg.Node && h.wantNode != "":
		return refusedNode
	case h.wantIncarnation != p.incarnation && h.wantIncarnation != incarnation{}:
		return refusedIncarnation
	}
	peer.Incarnation, peer.Boot = h.incarnation.String(), h.boot
	if !p.cfg.pinned(peer.Node, peer.Key) || h.kind == expiredGuest && !p.cfg.pinnedStrictly(peer.Node, peer.Key) {
		return refusedKey
	}
	if h.kind.needsProof() {
		if why := p.verify(byDialler, peer.Bound, nil, h.append(nil)); why != admitted {
			return why
		}
	}
	if why := p.compareLineage(h.kind, peer.Node, h.lineage); why != admitted {
		return why
	}
	if h.kind.member() {
		if why := p.checkMember(peer, h); why != admitted {
			return why
		}
		peer.Admitted = true
	}
	return p.register(l, peer, h)
}

// checkMember checks that the dialler is a member and, for a raft connection, that the wanted replica
// is here and accepts it.
func (p *Port) checkMember(peer Peer, h *hello) refusal {
	var s *Stream
	if h.kind == raft {
		p.mu.Lock()
		s = p.streams[h.want.replica]
		p.mu.Unlock()
	}
	if s == nil || s.cfg.Admit == nil {
		if p.cfg.Admit(peer.Node, peer.Incarnation) != nil {
			return refusedMember
		}
	}
	if h.kind == raft {
		return matchReplica(s, peer, h)
	}
	return admitted
}

// matchReplica checks that s is exactly the replica that a raft hello asks for. Otherwise an empty
// replica could grant votes, and be credited with writes, in place of another one.
func matchReplica(s *Stream, peer Peer, h *hello) refusal {
	switch {
	case s == nil:
		return refusedReplica
	case s.endpoint.group != h.want.group:
		return refusedGroup
	case s.endpoint.generation != h.want.generation:
		return refusedGeneration
	case s.cfg.Admit != nil:
		return sourceRefusal(s.cfg.Admit(peer, h.source))
	}
	return admitted
}

// ErrBoot is returned by [StreamConfig.Admit] and CheckDialed if the other node's boot number was used before,
// which means that its data folder was copied or rolled back.
var ErrBoot = errors.New("a start that was counted before: the folder was copied or rolled back")

// sourceRefusal converts an error of [StreamConfig.Admit] to the refusal that the peer receives.
func sourceRefusal(err error) refusal {
	switch {
	case err == nil:
		return admitted
	case errors.Is(err, ErrBoot):
		return refusedBoot
	default:
		return refusedSource
	}
}

// register records the peer of an admitted link, and enforces the limits on connections from one node.
// It refuses a surplus raft connection. For other kinds it cuts the node's oldest connection instead.
func (p *Port) register(l *link, peer Peer, h *hello) refusal {
	p.mu.Lock()
	var oldest *link
	same := 0
	for other := range p.links {
		if other.accepted && other.peer.Node == peer.Node && other.kind.class() == h.kind.class() {
			same++
			if oldest == nil || other.admitSeq < oldest.admitSeq {
				oldest = other
			}
		}
	}
	if h.kind == raft && same >= maxStreams {
		p.mu.Unlock()
		return refusedTooMany
	}
	if p.shuttingDown && h.kind == calls {
		p.mu.Unlock()
		return refusedEnding
	}
	p.admissions++
	l.kind, l.peer, l.endpoint, l.source, l.admitSeq = h.kind, peer, h.want, h.source, p.admissions
	if h.kind.needsProof() {
		p.removeNonMember(l)
	}
	p.mu.Unlock()
	if h.kind != raft && same >= maxPerNode {
		oldest.cut(refusedTooMany)
	}
	return admitted
}

// tlsFailure classifies an error of the TLS handshake: refusedGone if the connection was lost or timed
// out, and otherwise a tlsRefused.
func tlsFailure(err error) error {
	var op *net.OpError
	if errors.As(err, &op) && (op.Op == "read" || op.Op == "write") || errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) || errors.Is(err, os.ErrDeadlineExceeded) ||
		errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return refusedGone
	}
	return tlsRefused{err}
}

// tlsRefused is refusedTLS together with its cause, for the log.
type tlsRefused struct{ cause error }

func (t tlsRefused) Error() string   { return "TLS failed: " + t.cause.Error() + clockHint(t.cause) }
func (t tlsRefused) Unwrap() []error { return []error{refusedTLS, t.cause} }

// recordRefusal counts and logs a failed handshake.
func (p *Port) recordRefusal(l *link, err error) {
	why := refusedGone
	errors.As(err, &why)
	if p.ctx.Err() != nil {
		return // the port is closing
	}
	p.refused[why].Add(1)
	if why == refusedEnding {
		return // expected during a shutdown
	}
	p.logRefusal(l, why, err)
}

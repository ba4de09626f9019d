package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"

	"cloakroom/internal/dates"
	"cloakroom/internal/tlsrecord"
)

// dial connects to addr, and runs the TLS handshake and the hello exchange. Its errors wrap
// ErrUnreachable, because no request has been sent yet. It continues the handshake of an equal dial that timed out.
func (p *Port) dial(ctx context.Context, addr string, h hello) (*link, error) {
	ctx, cancel := context.WithTimeout(ctx, p.cfg.Handshake)
	defer cancel()
	h.cluster = p.cfg.Cluster
	h.node = p.cfg.Node
	h.incarnation = p.incarnation
	h.boot = p.boot.Load()
	h.lineage, _ = p.lineage(h.kind)
	key := dialKey{addr: addr, hello: h, credentials: p.tlsCredentials.Load()}
	d := p.takeDial(key)
	if d == nil {
		var err error
		if d, err = p.beginDial(ctx, key); err != nil {
			return nil, fmt.Errorf("dial %s: %w: %w", addr, ErrUnreachable, err)
		}
	}
	l, err := p.awaitDial(ctx, d)
	if err != nil {
		return nil, fmt.Errorf("dial %s: %w", addr, asUnreachable(err))
	}
	return l, nil
}

// logClockFault warns if err, the error of a handshake, suggests that a clock is wrong.
func (p *Port) logClockFault(key dialKey, err error) {
	if key.hello.kind.needsProof() && clockHint(err) != "" && p.logLimiter.first(logKey{key.addr, "clock"}) {
		p.cfg.Logger.Warn("another node's certificate is not valid by this node's clock: compare the clocks of both machines",
			"at", key.addr, "reason", dates.Refusal(err, p.cfg.Now()))
	}
}

// asUnreachable returns err as an error that wraps ErrUnreachable. A rejected certificate or a TLS alert
// becomes a tlsRefused.
func asUnreachable(err error) error {
	var verification *tls.CertificateVerificationError
	switch {
	case errors.Is(err, ErrUnreachable):
		return err
	case errors.As(err, &verification), isAlert(err):
		return tlsRefused{err}
	default:
		return fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
}

// isAlert reports whether err is a TLS alert from the other side.
func isAlert(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "remote error"
}

// dialHandshake runs the dialling side of the TLS handshake and of the hello exchange.
func (p *Port) dialHandshake(ctx context.Context, l *link, h hello) error {
	settings := p.tlsCredentials.Load().client.Clone()
	if h.kind == expiredGuest {
		settings = p.tlsCredentials.Load().lateClient.Clone()
	}
	settings.NextProtos = []string{h.kind.protocol()}
	l.tls = tls.Client(l.raw, settings)
	if err := l.tls.HandshakeContext(ctx); err != nil {
		return err
	}
	peer, err := l.peerIdentity()
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", refusedCluster, err)
	case peer.Node != h.wantNode && h.wantNode != "":
		return refusedNode // before the hello reveals anything to the wrong node
	case !h.anyKey && !p.cfg.pinned(peer.Node, peer.Key), h.kind == expiredGuest && l.peerExpired() && !p.cfg.pinnedStrictly(peer.Node, peer.Key):
		return refusedKey
	case l.tls.ConnectionState().NegotiatedProtocol != h.kind.protocol():
		return refusedMalformed
	}
	a, err := p.exchangeHello(l, peer, &h)
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	l.kind, l.endpoint, l.source = h.kind, h.want, h.source
	peer.Boot = a.boot
	peer.Incarnation, peer.Admitted = a.incarnation.String(), h.kind.member()
	l.peer = peer
	return nil
}

// exchangeHello sends h and reads the answer. It returns an error unless the answer admits this node
// and comes from the wanted node, incarnation and replica.
func (p *Port) exchangeHello(l *link, peer Peer, h *hello) (*answer, error) {
	said := h.append(nil)
	if h.kind.needsProof() {
		if err := p.sign(byDialler, peer.Bound, nil, said); err != nil {
			return nil, err
		}
	}
	_, unwritten := tlsrecord.Write(l.tls, said)
	a, err := readAnswer(l.tls) // even after a failed write: the peer may have sent a TLS alert
	switch {
	case unwritten != nil && !isAlert(err):
		return nil, unwritten
	case errors.Is(err, errHandshake):
		return nil, refusedMalformed
	case errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF):
		return nil, errors.New("hung up during the handshake")
	case err != nil:
		return nil, err
	case a.refusal != admitted:
		return nil, refusedBy{a.refusal}
	}
	why := h.checkAnswer(peer.Node, a)
	if why == admitted && h.kind.needsProof() {
		why = p.verify(byAnswerer, peer.Bound, said, a.append(nil))
	}
	if why == admitted {
		why = p.compareLineage(h.kind, peer.Node, a.lineage)
	}
	if why != admitted {
		return nil, why
	}
	return a, nil
}

// checkAnswer checks that a names the node of the peer's certificate, and the incarnation and replica
// that h asked for.
func (h *hello) checkAnswer(node string, a *answer) refusal {
	switch {
	case a.node != node:
		return refusedIdentity
	case a.incarnation != h.wantIncarnation && h.wantIncarnation != incarnation{}:
		return refusedIncarnation
	case a.endpoint.replica != h.want.replica:
		return refusedReplica
	case a.endpoint.group != h.want.group:
		return refusedGroup
	case a.endpoint.generation != h.want.generation:
		return refusedGeneration
	}
	return admitted
}

package peer

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"time"

	"cloakroom/cluster/cert"
	"cloakroom/internal/tlsrecord"
)

// joinProtocol is the ALPN name of the only protocol that needs no client certificate. It consists of one
// request and one reply, each in this format:
//
//	offset  size  content
//	0       4     "CRjq" or "CRja"
//	4       1     format, 1
//	5       1     0; in a reply also 1: busy, retry later, nothing follows
//	6       2     length of what follows, at most MaxAnonymousMessage - 8
//	8       …     the request or the reply, which this package does not interpret
const joinProtocol = "cloakroom-join"

const (
	questionMagic = "CRjq"
	replyMagic    = "CRja"

	anonymousAnswered = 0
	anonymousBusy     = 1
)

var (
	// ErrPin means that the server does not belong to the cluster with the pinned CA key.
	ErrPin = errors.New("not the cluster that was asked for: its CA key is another")
	// ErrBusy means that the server is already handling too many unauthenticated callers.
	ErrBusy = fmt.Errorf("too many nodes are joining at the same time: %w", ErrUnreachable)
)

// readUnauthenticated reads the request of a caller without a certificate. It runs under the
// handshake's timeout.
func (p *Port) readUnauthenticated(l *link) error {
	what, question, err := readMessage(l.tls, questionMagic, MaxAnonymousMessage)
	switch {
	case errors.Is(err, errHandshake) || err == nil && what != 0:
		return refusedMalformed
	case err != nil:
		return refusedGone
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	l.kind, l.question = unauthenticated, question
	return nil
}

// serveUnauthenticated passes the link's request to Config.HandleAnonymous, sends the reply and closes the link.
func (p *Port) serveUnauthenticated(l *link) {
	defer l.cut(errFinished)
	question := l.question
	l.question = nil
	defer clear(question) // it holds a join token
	if !p.tryStartHandling(l) {
		p.refused[refusedTooMany].Add(1)
		dst, from := beginMessage(nil, replyMagic, anonymousBusy)
		p.writeFinal(l, endMessage(dst, from))
		return
	}
	bound, err := binding(l.tls.ConnectionState())
	if err != nil {
		return // cannot happen with TLS 1.3
	}
	ctx, cancel := context.WithTimeout(l.ctx, welcomeTimeout)
	defer cancel()
	reply := p.cfg.HandleAnonymous(ctx, AnonymousCaller{Addr: l.raw.RemoteAddr().String(), Bound: bound}, question)
	p.mu.Lock()
	l.handling = false // free the slot now, because hanging up may take long
	p.mu.Unlock()
	if len(reply) > MaxAnonymousMessage-headBytes {
		p.cfg.Logger.Error("the answer to a joining node is too large", "bytes", len(reply))
		return
	}
	dst, from := beginMessage(nil, replyMagic, anonymousAnswered)
	p.writeFinal(l, endMessage(append(dst, reply...), from))
}

// writeFinal writes the reply to an unauthenticated caller, and waits up to Config.Stall for the caller
// to hang up. Closing a connection with unread bytes resets it, which could discard the reply.
func (p *Port) writeFinal(l *link, message []byte) {
	ctx, cancel := context.WithTimeout(l.ctx, p.cfg.Stall)
	defer cancel()
	defer context.AfterFunc(ctx, func() { l.cut(errFinished) })()
	if _, err := tlsrecord.Write(l.tls, message); err == nil && l.tls.CloseWrite() == nil {
		var b [1]byte
		l.tls.Read(b[:])
	}
}

// AnonymousClient is the client with which a caller without a certificate sends a request to the node at Addr.
type AnonymousClient struct {
	Addr    string
	Pin     [32]byte // digest of the cluster's CA key; see KeyOf
	Carrier Carrier  // default: TCP
	Now     func() time.Time
	// AnyDate accepts a certificate whatever its dates. It is for questions that hold no secret.
	AnyDate bool
	// Sign, if not nil, modifies the question in place to bind it to this connection.
	// The server sees the same bound value as [AnonymousCaller.Bound].
	Sign func(bound [32]byte, question []byte)
}

// Ask sends one question of at most MaxAnonymousMessage - 8 bytes. It returns the answer, and the root certificate
// that has the pinned key.
//
// Ask sends nothing to a server whose chain does not end in that root; the error then wraps [ErrPin].
// An error that wraps [ErrUnreachable] means that nothing was sent, or that the server was busy
// ([ErrBusy]). After any other error the server may have handled the question.
func (k AnonymousClient) Ask(ctx context.Context, question []byte) (answer []byte, root *x509.Certificate, err error) {
	if len(question) > MaxAnonymousMessage-headBytes {
		return nil, nil, fmt.Errorf("ask %s: question of %d bytes", k.Addr, len(question))
	}
	if k.Carrier == nil {
		k.Carrier = TCP()
	}
	ctx, cancel := context.WithTimeout(ctx, welcomeTimeout+defaultHandshake)
	defer cancel()
	raw, err := k.Carrier.Dial(ctx, k.Addr)
	if err != nil {
		return nil, nil, fmt.Errorf("ask %s: %w: %w", k.Addr, ErrUnreachable, err)
	}
	defer raw.Close()
	defer context.AfterFunc(ctx, func() { raw.Close() })()
	conn := tls.Client(raw, k.tlsConfig(&root))
	if err := conn.HandshakeContext(ctx); err != nil {
		if !errors.Is(err, ErrPin) {
			err = fmt.Errorf("%w: %w%s", ErrUnreachable, err, clockHint(err))
		}
		return nil, nil, fmt.Errorf("ask %s: %w", k.Addr, err)
	}
	dst, from := beginMessage(make([]byte, 0, headBytes+len(question)), questionMagic, 0)
	message := endMessage(append(dst, question...), from)
	defer clear(message)
	if k.Sign != nil {
		bound, err := binding(conn.ConnectionState())
		if err != nil {
			return nil, nil, fmt.Errorf("ask %s: %w: %w", k.Addr, ErrUnreachable, err)
		}
		k.Sign(bound, message[headBytes:])
	}
	if _, err := tlsrecord.Write(conn, message); err != nil {
		return nil, nil, fmt.Errorf("ask %s: %w", k.Addr, err)
	}
	what, answer, err := readMessage(conn, replyMagic, MaxAnonymousMessage)
	switch {
	case err != nil:
		if errors.Is(err, io.EOF) {
			err = errors.New("hung up without an answer")
		}
		return nil, nil, fmt.Errorf("ask %s: %w", k.Addr, err)
	case what == anonymousBusy:
		return nil, nil, fmt.Errorf("ask %s: %w", k.Addr, ErrBusy)
	case what != anonymousAnswered:
		return nil, nil, fmt.Errorf("ask %s: %w", k.Addr, errHandshake)
	}
	return answer, root, nil
}

// tlsConfig returns a TLS configuration that verifies the server's chain against the last certificate
// in that chain, which must have the pinned key. On success it stores that certificate in *root.
func (k AnonymousClient) tlsConfig(root **x509.Certificate) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{joinProtocol}, ServerName: cert.ServerName, Time: k.Now,
		SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true, // as in tls.go
		InsecureSkipVerify: true, // VerifyConnection verifies instead, as only the root's key is known
		VerifyConnection: func(state tls.ConnectionState) error {
			chain := state.PeerCertificates
			if len(chain) < 2 {
				return fmt.Errorf("%w, or it shows none", ErrPin)
			}
			last := chain[len(chain)-1]
			if sum := sha256.Sum256(last.RawSubjectPublicKeyInfo); subtle.ConstantTimeCompare(sum[:], k.Pin[:]) != 1 {
				return ErrPin
			}
			roots := x509.NewCertPool()
			anchor, now := *last, k.Now()
			if k.AnyDate {
				anchor.NotBefore, now = time.Time{}, chain[0].NotAfter
			}
			roots.AddCert(&anchor)
			_, err := chain[0].Verify(x509.VerifyOptions{Roots: roots, DNSName: cert.ServerName, CurrentTime: now,
				KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}})
			if err != nil {
				return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
			}
			*root = last
			return nil
		},
	}
}

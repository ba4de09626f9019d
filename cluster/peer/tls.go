package peer

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"cloakroom/cluster/cert"
	"cloakroom/internal/dates"
)

// tlsCredentials holds the port's TLS configurations, with its certificate and trusted roots.
// It is immutable; [Port.Trust] replaces it as a whole.
type tlsCredentials struct {
	member, unauthenticated, late *tls.Config // configurations for accepting, chosen by the dialler's ALPN offer
	client, lateClient            *tls.Config // configurations for dialling
	waiting                       bool        // see [cert.Waits]
}

// newTLSCredentials builds the TLS configurations for all kinds of connection. They verify the peer's
// chain against the cluster's CA, at the time that c.Now returns. The node name in the certificate is
// checked after the TLS handshake ([link.peerIdentity]).
//
// Session tickets are off: connections are long-lived, and a ticket would keep a connection's key
// material alive after it has closed.
func (c *Config) newTLSCredentials(certificate tls.Certificate, roots *x509.CertPool) *tlsCredentials {
	leaf := certificate
	leaf.Certificate = certificate.Certificate[:1] // leave out the root, which other nodes already have
	common := tls.Config{
		Certificates:                []tls.Certificate{leaf},
		MinVersion:                  tls.VersionTLS13,
		Time:                        c.Now,
		SessionTicketsDisabled:      true,
		DynamicRecordSizingDisabled: true, // small first records help web pages, but cost throughput here
	}
	p := &tlsCredentials{member: common.Clone(), unauthenticated: common.Clone(), late: common.Clone(), client: common.Clone(), lateClient: common.Clone()}
	p.waiting = cert.Waits(certificate.Leaf)

	p.member.NextProtos = c.memberProtocols()
	p.member.ClientAuth = tls.RequireAndVerifyClientCert
	p.member.ClientCAs = roots

	p.unauthenticated.NextProtos = []string{joinProtocol}
	p.unauthenticated.Certificates = []tls.Certificate{certificate} // with the root, whose key a join token pins

	p.late.NextProtos = []string{expiredGuest.protocol()}
	p.late.ClientAuth = tls.RequireAnyClientCert
	p.late.VerifyConnection = func(state tls.ConnectionState) error {
		return verifyLate(state, x509.VerifyOptions{Roots: roots, CurrentTime: c.Now(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	}

	p.client.ServerName = cert.ServerName
	p.client.RootCAs = roots

	p.lateClient.ServerName = cert.ServerName
	p.lateClient.InsecureSkipVerify = true // VerifyConnection does the same checks, except for expiry
	p.lateClient.VerifyConnection = func(state tls.ConnectionState) error {
		return verifyLate(state, x509.VerifyOptions{Roots: roots, CurrentTime: c.Now(), DNSName: cert.ServerName,
			KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}})
	}
	return p
}

// memberProtocols returns the ALPN names offered to nodes with a valid certificate.
func (c *Config) memberProtocols() []string {
	protocols := []string{calls.protocol(), raft.protocol()}
	if c.Gossip != nil {
		protocols = append(protocols, gossip.protocol())
	}
	return protocols
}

// listenerConfig returns the listener's TLS configuration. For each connection it picks one of the
// current configurations, by the ALPN names that the dialler offers.
// It calls onOffer when the whole offer has arrived.
func (p *Port) listenerConfig(onOffer func()) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			onOffer()
			now := p.tlsCredentials.Load()
			switch {
			case p.cfg.HandleAnonymous != nil && slices.Contains(hello.SupportedProtos, joinProtocol):
				return now.unauthenticated, nil
			case p.cfg.Pin != nil && slices.Contains(hello.SupportedProtos, expiredGuest.protocol()):
				return now.late, nil
			default:
				return now.member, nil
			}
		},
	}
}

// Trust replaces this node's certificate and trusted roots for future handshakes. Open connections are
// not affected. The certificate must name this node. If its chain includes the root, the root is sent to
// unauthenticated callers.
func (p *Port) Trust(certificate tls.Certificate, roots *x509.CertPool) error {
	if roots == nil {
		return errors.New("replace certificate: no roots")
	}
	if err := p.cfg.checkCertificate(&certificate); err != nil {
		return fmt.Errorf("replace certificate: %w", err)
	}
	p.tlsCredentials.Store(p.cfg.newTLSCredentials(certificate, roots))
	return nil
}

// verifyLate verifies the peer's chain as TLS does, but accepts an expired certificate. A peer that is
// accepted this way must also have its node's registered key, and may call only [Config.LateMethods].
func verifyLate(state tls.ConnectionState, opts x509.VerifyOptions) error {
	if len(state.PeerCertificates) == 0 {
		return errors.New("no certificate")
	}
	leaf := state.PeerCertificates[0]
	if opts.CurrentTime.After(leaf.NotAfter) {
		opts.CurrentTime = leaf.NotAfter // the root was valid then, as no certificate outlives its root
	}
	if _, err := leaf.Verify(opts); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: state.PeerCertificates, Err: err}
	}
	return nil
}

// peerExpired reports whether the peer's certificate has expired.
func (l *link) peerExpired() bool {
	return l.port.cfg.Now().After(l.tls.ConnectionState().PeerCertificates[0].NotAfter)
}

// clockHint returns advice to append to err if a certificate was refused for its dates, else "".
func clockHint(err error) string {
	if c := dates.Refused(err); c != nil {
		return fmt.Sprintf("; compare the clocks of this machine and %.64q", c.Subject.CommonName)
	}
	return ""
}

// KeyOf returns the SHA-256 of a certificate's SubjectPublicKeyInfo. The directory registers a node's
// key by this digest.
func KeyOf(c *x509.Certificate) [32]byte { return cert.KeyDigest(c) }

// bindLabel is the label of the TLS exporter (RFC 8446, 7.5) that binds proofs and encrypted keys to
// one connection.
const bindLabel = "EXPORTER-cloakroom-keys"

// peerIdentity returns the fields of Peer that follow from the TLS handshake: the node name, key and
// waiting state from its certificate, and the connection's exporter value.
func (l *link) peerIdentity() (peer Peer, err error) {
	state := l.tls.ConnectionState()
	if len(state.PeerCertificates) == 0 {
		return peer, errors.New("no certificate")
	}
	leaf := state.PeerCertificates[0]
	if peer.Node, err = cert.NodeOf(leaf, l.port.cfg.Cluster); err != nil {
		return peer, err
	}
	peer.Key, peer.Waiting = KeyOf(leaf), cert.Waits(leaf)
	peer.Bound, err = binding(state)
	return peer, err
}

// binding returns the connection's TLS exporter value, which only its two ends can compute.
func binding(state tls.ConnectionState) (bound [32]byte, err error) {
	value, err := state.ExportKeyingMaterial(bindLabel, nil, len(bound))
	copy(bound[:], value)
	return bound, err
}

// pinned reports whether key is the node's registered key. It is also true if the node has none.
func (c *Config) pinned(node string, key [32]byte) bool {
	if c.Pin == nil {
		return true
	}
	want, known := c.Pin(node)
	return !known || want == key
}

// pinnedStrictly is like pinned, but false for a node without a registered key.
func (c *Config) pinnedStrictly(node string, key [32]byte) bool {
	want, known := c.Pin(node)
	return known && want == key
}

package membership

import (
	"cmp"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/big"
	"time"

	"cloakroom"
	"cloakroom/cluster/cert"
	"cloakroom/internal/dates"
	"cloakroom/internal/healthcode"
	"cloakroom/internal/sysapi"
)

// Certificate returns the node's newest certificate, followed by the cluster's root. It can be used as
// tls.Config.GetCertificate.
func (m *Certificates) Certificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	own := cmp.Or(m.own.Load(), m.saved)
	if own == nil {
		return nil, errNoCertificate
	}
	return new(own.withKey(m.key)), nil
}

// Fingerprint returns the fingerprint of the node's TLS key, or "" if there is none yet.
func (m *Certificates) Fingerprint() string {
	if m.key == nil {
		return ""
	}
	return FingerprintOf(&m.key.PublicKey)
}

// ClusterFingerprint returns the fingerprint of the cluster's CA key, or "" before it is known.
func (m *Certificates) ClusterFingerprint() string {
	if m.own.Load() == nil {
		return ""
	}
	return cert.Fingerprint(m.Pin())
}

// Authority returns the cluster's root certificate in PEM. The API's P-256 root
// follows, unless this node has never had the keys to sign it.
func (m *Certificates) Authority() ([]byte, error) {
	own := m.own.Load()
	if own == nil {
		return nil, errors.Join(errNoCertificate, cloakroom.ErrStarting)
	}
	if api := m.api.Load(); api != nil {
		return chainText(own.root.Raw, api.root.Raw), nil
	}
	return chainText(own.root.Raw), nil
}

// TLS returns a TLS 1.3 configuration that always presents the node's newest certificate.
func (m *Certificates) TLS() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, GetCertificate: m.ownCertificate}
}

// ownCertificate returns the node's cluster certificate with its root. Until the node has one, it returns a
// self-signed certificate. Both have the same key, and so the same fingerprint.
func (m *Certificates) ownCertificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	own, err := m.Certificate(hello)
	if err == nil || m.key == nil {
		return own, err
	}
	now := m.node.Now()
	template := &x509.Certificate{
		SerialNumber: big.NewInt(now.UnixNano()),
		Subject:      pkix.Name{CommonName: m.node.Name},
		DNSNames:     []string{cert.ServerName},
		NotBefore:    now.Add(-backdate),
		NotAfter:     now.Add(selfSignedLifetime),
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, m.key.Public(), m.key)
	if err != nil {
		return nil, fmt.Errorf("sign certificate: %w", err)
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: m.key}, nil
}

// selfSignedLifetime is the lifetime of a self-signed certificate. The node signs one for each connection.
const selfSignedLifetime = 24 * time.Hour

// rootNotice is how long before a root expires the status tells operators to distribute its successor.
// A running node has created the successor by then.
const rootNotice = 30 * 24 * time.Hour

// Warnings returns warnings about this node's cluster certificates that need an operator.
func (m *Certificates) Warnings() (list []sysapi.Warning) {
	warn := func(text, action string) {
		list = append(list, sysapi.Warning{Kind: healthcode.Certificate.String(), Text: text, Action: action})
	}
	now := m.node.Now()
	if own := m.own.Load(); m.unsaved.Load() {
		warn(m.node.Name+" has renewed its certificate but cannot save it", "check its node.data; its log says why")
	} else if own != nil && m.renewFailed.Load() && dates.Ending(own.leaf, now) != "" {
		warn(fmt.Sprintf("the node certificate of %s %s, and its renewal fails", m.node.Name, dates.Ending(own.leaf, now)), "check its clock, and see that it gets its keys")
	}
	for _, c := range []*chain{m.own.Load(), m.api.Load()} {
		if c == nil {
			continue
		}
		// end is when the previous root expires. If this root is the first, end lies years in the past.
		if end := c.root.NotAfter.Add(-nextRootLifetime); end.After(now) && end.Sub(now) < rootNotice {
			warn(fmt.Sprintf("the former CA certificate of %s expires on %s, in %s", m.node.Name, dates.Stamp(end), dates.Amount(end.Sub(now))),
				"give your services the output of `cloakroom nodes ca` again")
			break
		}
	}
	return list
}

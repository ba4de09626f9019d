package entry

import (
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
)

// Certificate returns what this node's listeners present: its certificate and
// the cluster's root behind it, always the newest. It fits
// tls.Config.GetCertificate.
func (d *Door) Certificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	own, _, err := d.papers.current()
	if err != nil {
		return nil, err
	}
	return &own, nil
}

// Fingerprint returns that of the node's TLS key, "" as long as there is none.
func (d *Door) Fingerprint() string {
	key := d.papers.own()
	if key == nil {
		return ""
	}
	return FingerprintOf(&key.PublicKey)
}

// ClusterFingerprint returns that of the cluster's CA key, "" before it is known.
func (d *Door) ClusterFingerprint() string {
	d.papers.mu.Lock()
	defer d.papers.mu.Unlock()
	if d.papers.root == nil {
		return ""
	}
	return cert.Fingerprint(cert.KeyDigest(d.papers.root))
}

// Authority returns the cluster's root certificate in PEM. The API's P-256 root
// follows, unless this node has never had the keys to sign it.
func (d *Door) Authority() ([]byte, error) {
	own, _, err := d.papers.current()
	if err != nil {
		return nil, errors.Join(err, cloakroom.ErrStarting)
	}
	if second, _, err := d.apiPapers.current(); err == nil {
		return chainText(own.Certificate[1], second.Certificate[1]), nil
	}
	return chainText(own.Certificate[1]), nil
}

// TLS presents the node's certificate, always the newest.
func (d *Door) TLS() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, GetCertificate: d.ownCertificate}
}

// ownCertificate returns the node's certificate of the cluster with its root.
// Before there is one the node signs for itself: its fingerprint is that of its
// key, which stays.
func (d *Door) ownCertificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	own, err := d.Certificate(hello)
	key := d.papers.own()
	if err == nil || key == nil {
		return own, err
	}
	now := d.cfg.Now()
	template := &x509.Certificate{
		SerialNumber: big.NewInt(now.UnixNano()), Subject: pkix.Name{CommonName: d.cfg.Name}, DNSNames: []string{cert.ServerName},
		NotBefore: now.Add(-certBefore), NotAfter: now.Add(provisional), KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("sign certificate: %w", err)
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, nil
}

// provisional is how long a certificate is good for that a node signs for
// itself, at each connection anew.
const provisional = 24 * time.Hour

package certs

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

// Certificate returns the node's newest certificate, followed by the cluster's root. It can be used as
// tls.Config.GetCertificate.
func (m *Manager) Certificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	own, _, err := m.creds.current()
	if err != nil {
		return nil, err
	}
	return &own, nil
}

// Fingerprint returns the fingerprint of the node's TLS key, or "" if there is none yet.
func (m *Manager) Fingerprint() string {
	key := m.creds.own()
	if key == nil {
		return ""
	}
	return FingerprintOf(&key.PublicKey)
}

// ClusterFingerprint returns the fingerprint of the cluster's CA key, or "" before it is known.
func (m *Manager) ClusterFingerprint() string {
	if m.creds.currentRoot() == nil {
		return ""
	}
	return cert.Fingerprint(m.Pin())
}

// Authority returns the cluster's root certificate in PEM. The API's P-256 root
// follows, unless this node has never had the keys to sign it.
func (m *Manager) Authority() ([]byte, error) {
	own, _, err := m.creds.current()
	if err != nil {
		return nil, errors.Join(err, cloakroom.ErrStarting)
	}
	if second, _, err := m.apiCreds.current(); err == nil {
		return chainText(own.Certificate[1], second.Certificate[1]), nil
	}
	return chainText(own.Certificate[1]), nil
}

// TLS returns a TLS 1.3 configuration that always presents the node's newest certificate.
func (m *Manager) TLS() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, GetCertificate: m.ownCertificate}
}

// ownCertificate returns the node's cluster certificate with its root. Until the node has one, it returns a
// self-signed certificate. Both have the same key, and so the same fingerprint.
func (m *Manager) ownCertificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	own, err := m.Certificate(hello)
	key := m.creds.own()
	if err == nil || key == nil {
		return own, err
	}
	now := m.node.Now()
	template := &x509.Certificate{
		SerialNumber: big.NewInt(now.UnixNano()), Subject: pkix.Name{CommonName: m.node.Name}, DNSNames: []string{cert.ServerName},
		NotBefore: now.Add(-certBefore), NotAfter: now.Add(selfSignedLife), KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("sign certificate: %w", err)
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, nil
}

// selfSignedLife is the lifetime of a self-signed certificate. The node signs one for each connection.
const selfSignedLife = 24 * time.Hour

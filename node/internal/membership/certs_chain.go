package membership

import (
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"

	"cloakroom/cluster/cert"
)

// chain is a certificate of the node and the root that signed it. It never changes.
type chain struct{ leaf, root *x509.Certificate }

var errNoCertificate = errors.New("this node has no certificate yet")

// newChain checks that the root signed the certificate, and that the certificate is for key.
func newChain(key *ecdsa.PrivateKey, leafDER, rootDER []byte) (*chain, error) {
	leaf, err := x509.ParseCertificate(leafDER)
	if err != nil {
		return nil, fmt.Errorf("read certificate: %w", err)
	}
	root, err := x509.ParseCertificate(rootDER)
	if err != nil {
		return nil, fmt.Errorf("read root certificate: %w", err)
	}
	if err := leaf.CheckSignatureFrom(root); err != nil {
		return nil, fmt.Errorf("the root did not sign the certificate: %w", err)
	}
	if !key.PublicKey.Equal(leaf.PublicKey) {
		return nil, errors.New("the certificate is for another TLS key than this node's")
	}
	return &chain{leaf, root}, nil
}

// parseChain is like newChain for a certificate followed by its root, in PEM.
func parseChain(key *ecdsa.PrivateKey, text []byte) (*chain, error) {
	leaf, rest := pem.Decode(text)
	root, rest := pem.Decode(rest)
	if leaf == nil || root == nil || len(rest) > 0 {
		return nil, errors.New("want the certificate and behind it the root, in PEM")
	}
	return newChain(key, leaf.Bytes, root.Bytes)
}

// chainText returns certificates in PEM.
func chainText(chain ...[]byte) (text []byte) {
	for _, der := range chain {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	return text
}

// withKey returns the chain in the form that package tls takes.
func (c *chain) withKey(key *ecdsa.PrivateKey) tls.Certificate {
	return tls.Certificate{Certificate: [][]byte{c.leaf.Raw, c.root.Raw}, PrivateKey: key, Leaf: c.leaf}
}

// roots returns a pool that holds the root.
func (c *chain) roots() *x509.CertPool {
	anchor := *c.root
	anchor.NotBefore = time.Time{} // the node trusts this key, even if a fast clock dated the root
	roots := x509.NewCertPool()
	roots.AddCert(&anchor)
	return roots
}

// invalid reports whether the certificate has expired, or it or its root is from the future. c may be nil.
func (c *chain) invalid(now time.Time) bool {
	return c != nil && (now.After(c.leaf.NotAfter) || now.Before(c.leaf.NotBefore) || now.Before(c.root.NotBefore))
}

// due reports whether the certificate is invalid, or two thirds of its lifetime have passed. lifetime is the configured lifetime.
// It caps the calculation, because a backdated certificate seems to have a much longer one.
func (c *chain) due(now time.Time, lifetime time.Duration) bool {
	lifetime = min(c.leaf.NotAfter.Sub(c.leaf.NotBefore), backdate+lifetime)
	return !now.Before(c.leaf.NotAfter.Add(-lifetime/3)) || c.invalid(now)
}

// hasHosts reports whether the certificate is a server certificate for exactly those hosts.
func (c *chain) hasHosts(hosts []string) bool {
	if cert.Waits(c.leaf) || len(hosts)+1 != len(c.leaf.DNSNames)+len(c.leaf.IPAddresses) {
		return false
	}
	return !slices.ContainsFunc(hosts, func(host string) bool { return c.leaf.VerifyHostname(host) != nil })
}

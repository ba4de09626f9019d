// Package certs owns the node's TLS key and certificates, and signs certificates for other nodes.
//
// [New] loads or generates the TLS key. A joining node gets its first certificate from the cluster
// ([Manager.Install]), and a founding node signs its own ([Manager.Open]). [Manager.Run] renews it.
// A node with the keys is a CA for the others: see [Manager.Issue] and [Manager.ServeRenew].
//
// A [Manager] is safe for concurrent use.
package certs

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"cloakroom/cluster/cert"
	"cloakroom/node/folder"
	"cloakroom/node/internal/addrbook"
	"cloakroom/node/internal/keys"
	"cloakroom/node/internal/local"
	"cloakroom/node/internal/members"
	"cloakroom/securemem/keyring"
)

// Config configures a Manager.
type Config struct {
	OwnTLS   bool          // the API server presents the cluster's certificates
	APINames []string      // further hosts in those certificates
	Lifetime time.Duration // of a certificate that this node signs; default 90 days
}

// Manager holds the node's TLS credentials.
type Manager struct {
	cfg     Config
	node    *local.Node
	keys    *keys.Manager
	members *members.List
	book    *addrbook.Book

	creds tlsCredentials
	// apiCreds certify the same TLS key under the P-256 root. The cluster port never uses them.
	apiCreds    tlsCredentials
	renewFailed atomic.Bool
}

// New returns a Manager. With a folder it reads or generates the TLS key, so that operators can recognise
// the node by its fingerprint while it waits for admission.
func New(node *local.Node, manager *keys.Manager, list *members.List, book *addrbook.Book, cfg Config) (*Manager, error) {
	if cfg.Lifetime <= 0 {
		cfg.Lifetime = defaultCertLife
	}
	m := &Manager{cfg: cfg, node: node, keys: manager, members: list, book: book, creds: tlsCredentials{life: cfg.Lifetime}}
	if node.Folder == nil {
		return m, nil
	}
	if err := m.creds.openKey(node.Folder, node.Random); err != nil {
		return nil, err
	}
	m.loadAPICertificate()
	return m, nil
}

// Open reads the certificate from the folder, and returns it with a pool that holds its root. A node
// without one signs its own, which needs the cluster's keys.
func (m *Manager) Open() (tls.Certificate, *x509.CertPool, error) {
	if err := m.load(); err != nil {
		return tls.Certificate{}, nil, err
	}
	return m.creds.current()
}

func (m *Manager) load() error {
	if err := m.creds.openKey(m.node.Folder, m.node.Random); err != nil {
		return err
	}
	if m.node.Folder != nil {
		chain, err := m.node.Folder.Certificate()
		if err == nil {
			if err := m.creds.readChain(chain); err != nil {
				return fmt.Errorf("node.crt: %w: %w", folder.ErrDamagedFile, err)
			}
			return nil
		}
		if !errors.Is(err, folder.ErrMissing) {
			return err
		}
	}
	if !m.keys.Present() {
		return errNoCertificate
	}
	return m.signOwn()
}

// SigningRequest returns a certificate request, in DER, which proves that this node has its TLS key.
func (m *Manager) SigningRequest() ([]byte, error) {
	return x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, m.creds.own())
}

// Pin returns the digest of the cluster's CA key, or zeros before the node has a certificate.
func (m *Manager) Pin() (pin [32]byte) {
	if root := m.creds.currentRoot(); root != nil {
		pin = cert.KeyDigest(root)
	}
	return pin
}

// MatchesCA reports whether ring contains the CA key that this node already trusts, which shows that it
// belongs to this node's cluster. It returns true if the node has no root yet.
func (m *Manager) MatchesCA(ring *keyring.Keyring) bool {
	root := m.creds.currentRoot()
	return root == nil || ring.CAPublicKey().Equal(root.PublicKey)
}

// Unadmitted reports whether the node's certificate marks it as waiting for admission.
func (m *Manager) Unadmitted() bool {
	own, _, err := m.creds.current()
	return err == nil && cert.Waits(own.Leaf)
}

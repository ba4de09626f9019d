package membership

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"cloakroom/cluster/cert"
	"cloakroom/node/folder"
	"cloakroom/node/internal/keys"
	"cloakroom/node/internal/self"
	"cloakroom/securemem/keyring"
)

// Certificates holds the node's TLS credentials.
type Certificates struct {
	cfg     Config
	node    *self.Node
	keys    *keys.Manager
	members *List
	book    *AddressBook

	// key is on the heap like any TLS key. The directory identifies the node by it. It is nil without a cluster port.
	key *ecdsa.PrivateKey

	installMu sync.Mutex            // held while a certificate is replaced, because a start and Run may both renew
	own       atomic.Pointer[chain] // nil until the node has a certificate
	api       atomic.Pointer[chain] // certificate for the same key under the P-256 root; the cluster port never uses it
	saved     *chain                // node.crt as the start found it; callers get it until own is set

	unsaved     atomic.Bool // own could not be saved to the folder
	renewFailed atomic.Bool
}

// Open reads the certificate from the folder, and returns it with a pool that holds its root. A node
// without one signs its own, which needs the cluster's keys.
func (m *Certificates) Open() (tls.Certificate, *x509.CertPool, error) {
	err := m.load()
	own := m.own.Load()
	if errors.Is(err, errNoCertificate) && m.node.Folder != nil && m.node.Folder.Node().Restoring {
		own, err = m.provisional()
	}
	if err != nil {
		return tls.Certificate{}, nil, err
	}
	return own.withKey(m.key), own.roots(), nil
}

func (m *Certificates) load() error {
	if m.node.Folder != nil {
		if text, err := m.node.Folder.Certificate(); err == nil {
			own, err := parseChain(m.key, text)
			if err != nil {
				return fmt.Errorf("node.crt: %w: %w", folder.ErrDamagedFile, err)
			}
			m.own.Store(own)
			return nil
		} else if !errors.Is(err, folder.ErrMissing) {
			return err
		}
	}
	if !m.keys.Present() {
		return errNoCertificate
	}
	return m.signOwn()
}

// loadSaved reads node.crt, so that callers can verify a member before [Certificates.Open], which reports a faulty file.
func (m *Certificates) loadSaved() {
	if text, err := m.node.Folder.Certificate(); err == nil {
		m.saved, _ = parseChain(m.key, text)
	}
}

// SigningRequest returns a certificate request, in DER, which proves that this node has its TLS key, and
// states its program's level.
func (m *Certificates) SigningRequest() ([]byte, error) {
	return x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: subjectWithLevel()}, m.key)
}

// Pin returns the digest of the cluster's CA key, or zeros before the node has a certificate.
func (m *Certificates) Pin() (pin [32]byte) {
	if own := m.own.Load(); own != nil {
		pin = cert.KeyDigest(own.root)
	}
	return pin
}

// MatchesCA reports whether ring contains the CA key that this node already trusts, which shows that it
// belongs to this node's cluster. It returns true if the node has no root yet.
func (m *Certificates) MatchesCA(ring *keyring.Keyring) bool {
	own := m.own.Load()
	return own == nil || ring.CAPublicKey().Equal(own.root.PublicKey)
}

// Unadmitted reports whether the node's certificate marks it as waiting for admission.
func (m *Certificates) Unadmitted() bool {
	own := m.own.Load()
	return own != nil && cert.Waits(own.leaf)
}

package certs

import (
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom/cluster/cert"
	"cloakroom/internal/dates"
	"cloakroom/node/folder"
)

// tlsCredentials holds the node's TLS key, its certificate and the root that signed it. The key is on
// the heap like any TLS key. The directory identifies the node by it.
type tlsCredentials struct {
	life      time.Duration // lifetime of the certificates that this node signs
	installMu sync.Mutex    // held while a new certificate is installed; taken before mu
	unsaved   atomic.Bool   // the current certificate could not be saved to the folder

	mu   sync.Mutex
	key  *ecdsa.PrivateKey
	leaf *x509.Certificate // nil: the node has none yet
	root *x509.Certificate
}

var errNoCertificate = errors.New("this node has no certificate yet")

// openKey reads the TLS key from the folder, or generates one and saves it there. f may be nil.
func (p *tlsCredentials) openKey(f *folder.Folder, random io.Reader) error {
	if p.own() != nil {
		return nil
	}
	key, err := folderKey(f)
	if err != nil {
		return err
	}
	if key == nil {
		made, text, err := NewTLSKey(random)
		if err != nil {
			return err
		}
		defer clear(text)
		if f != nil {
			if err := f.SaveKey(text); err != nil {
				return err
			}
		}
		key = made
	}
	p.useKey(key)
	return nil
}

func (p *tlsCredentials) useKey(key *ecdsa.PrivateKey) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.key = key
}

// own returns the node's TLS key, or nil if there is none yet.
func (p *tlsCredentials) own() *ecdsa.PrivateKey {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.key
}

// current returns the certificate chain (leaf and root) and a pool that holds the root.
func (p *tlsCredentials) current() (tls.Certificate, *x509.CertPool, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leaf == nil {
		return tls.Certificate{}, nil, errNoCertificate
	}
	roots := x509.NewCertPool()
	anchor := *p.root
	anchor.NotBefore = time.Time{} // the node trusts this key, even if a fast clock dated the root
	roots.AddCert(&anchor)
	return tls.Certificate{Certificate: [][]byte{p.leaf.Raw, p.root.Raw}, PrivateKey: p.key, Leaf: p.leaf}, roots, nil
}

// set replaces the certificate and its root. It checks that the root signed the certificate, and that
// the certificate is for the node's key.
func (p *tlsCredentials) set(leafDER, rootDER []byte) error {
	leaf, err := x509.ParseCertificate(leafDER)
	if err != nil {
		return fmt.Errorf("read certificate: %w", err)
	}
	root, err := x509.ParseCertificate(rootDER)
	if err != nil {
		return fmt.Errorf("read root certificate: %w", err)
	}
	if err := leaf.CheckSignatureFrom(root); err != nil {
		return fmt.Errorf("the root did not sign the certificate: %w", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.key.PublicKey.Equal(leaf.PublicKey) {
		return errors.New("the certificate is for another TLS key than this node's")
	}
	p.leaf, p.root = leaf, root
	return nil
}

// currentRoot returns the root, or nil if there is none yet.
func (p *tlsCredentials) currentRoot() *x509.Certificate {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.root
}

// backdated reports whether the certificate starts so early that it has begun by any plausible clock.
func (p *tlsCredentials) backdated() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.leaf != nil && !p.leaf.NotBefore.After(dates.Earliest())
}

// spki returns the public key in DER.
func (p *tlsCredentials) spki() ([]byte, error) { return x509.MarshalPKIXPublicKey(&p.own().PublicKey) }

// dueAt returns when the certificate should be replaced: after two thirds of its lifetime.
func (p *tlsCredentials) dueAt() (time.Time, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leaf == nil {
		return time.Time{}, false
	}
	life := min(p.leaf.NotAfter.Sub(p.leaf.NotBefore), certBefore+p.life)
	return p.leaf.NotAfter.Add(-life / 3), true
}

// signedAt returns when the certificate was signed, judging by its end; zero without one.
func (p *tlsCredentials) signedAt() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leaf == nil {
		return time.Time{}
	}
	return p.leaf.NotAfter.Add(-p.life)
}

// due reports whether the certificate should be replaced by now.
func (p *tlsCredentials) due(now time.Time) bool {
	at, has := p.dueAt()
	return has && !now.Before(at) || p.invalid(now)
}

// invalid reports whether the certificate has expired, or it or its root is from the future.
func (p *tlsCredentials) invalid(now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.leaf != nil && (now.After(p.leaf.NotAfter) || now.Before(p.leaf.NotBefore) || now.Before(p.root.NotBefore))
}

// named reports whether the certificate is a server certificate for exactly those hosts.
func (p *tlsCredentials) named(hosts []string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leaf == nil || cert.Waits(p.leaf) || len(hosts)+1 != len(p.leaf.DNSNames)+len(p.leaf.IPAddresses) {
		return false
	}
	return !slices.ContainsFunc(hosts, func(host string) bool { return p.leaf.VerifyHostname(host) != nil })
}

// chainText returns certificates in PEM.
func chainText(chain ...[]byte) (text []byte) {
	for _, der := range chain {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	return text
}

// readChain parses a certificate followed by its root, in PEM, and sets them.
func (p *tlsCredentials) readChain(text []byte) error {
	leaf, rest := pem.Decode(text)
	root, rest := pem.Decode(rest)
	if leaf == nil || root == nil || len(rest) > 0 {
		return errors.New("want the certificate and behind it the root, in PEM")
	}
	return p.set(leaf.Bytes, root.Bytes)
}

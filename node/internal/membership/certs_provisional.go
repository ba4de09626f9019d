package membership

import (
	"crypto/ed25519"
	"crypto/x509"
	"io"

	"cloakroom/cluster/cert"
	"cloakroom/node/folder"
)

// EnsureKey makes the TLS key of a folder if it has none, and returns its fingerprint.
func EnsureKey(f *folder.Folder, random io.Reader) (fingerprint string, err error) {
	key, err := openKey(f, random)
	if err != nil {
		return "", err
	}
	return FingerprintOf(&key.PublicKey), nil
}

// provisional returns a chain under a CA key that is then discarded. A node that restores a backup opens its
// cluster port with it, because nobody can sign its certificate before it has the keys. No other node
// accepts the chain, and it is neither stored nor shown at another port.
func (m *Certificates) provisional() (*chain, error) {
	_, key, err := ed25519.GenerateKey(m.node.Random)
	if err != nil {
		return nil, err
	}
	var root *x509.Certificate
	if root, err = m.rootFor(nil, key, cert.NewRoot); err != nil {
		return nil, err
	}
	leaf, err := cert.Issue(root, key, m.complete(m.ownRequest(), &m.key.PublicKey, root))
	if err != nil {
		return nil, err
	}
	return newChain(m.key, leaf, root.Raw)
}

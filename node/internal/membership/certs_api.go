package membership

import (
	"crypto/tls"
	"errors"
	"slices"

	"cloakroom/cluster/cert"
	"cloakroom/node/folder"
	"cloakroom/securemem/keyring"
)

// APITLS returns the TLS configuration of an API server that uses the cluster's own certificates.
// Unlike [Certificates.TLS], it also serves callers without TLS 1.3 or Ed25519.
func (m *Certificates) APITLS() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12, GetCertificate: m.apiCertificate,
		CipherSuites: []uint16{ // for TLS 1.2; the default includes CBC
			tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
			tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
			tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
		},
	}
}

// apiCertificate chooses the certificate that the caller can verify.
func (m *Certificates) apiCertificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	api := m.api.Load()
	if api == nil || slices.Contains(hello.SignatureSchemes, tls.Ed25519) {
		return m.ownCertificate(hello)
	}
	shown := api.withKey(m.key)
	shown.Certificate = shown.Certificate[:1] // omit the root: the caller may have another node's copy, whose bytes differ
	return &shown, nil
}

// loadAPICertificate reads api.crt, so that callers can verify this node while it is sealed.
func (m *Certificates) loadAPICertificate() {
	text, err := m.node.Folder.APICertificate()
	if err == nil {
		var api *chain
		api, err = parseChain(m.key, text)
		m.api.Store(api)
	}
	if err != nil && !errors.Is(err, folder.ErrMissing) {
		m.node.Logger.Warn("api.crt is ignored; the node replaces it once it has the keys", "error", err)
	}
}

// renewAPICertificate signs this node's certificate under the P-256 root, with the keys in ring.
// A node with a folder does so even if its API uses other certificates: any node may be asked for the root.
func (m *Certificates) renewAPICertificate(ring *keyring.Keyring) error {
	if m.node.Folder == nil && !m.cfg.OwnTLS {
		return nil
	}
	m.installMu.Lock()
	defer m.installMu.Unlock()
	signer, err := ring.APICA()
	if err != nil {
		return err
	}
	root, err := m.rootFor(m.api.Load(), signer, cert.NewAPIRoot)
	if err != nil {
		return err
	}
	leaf, err := cert.IssueAPI(root, signer, m.complete(m.ownRequest(), m.key.Public(), root))
	if err != nil {
		return err
	}
	api, err := newChain(m.key, leaf, root.Raw)
	if err != nil {
		return err
	}
	m.api.Store(api)
	if m.node.Folder == nil {
		return nil
	}
	if err := m.node.Folder.SaveAPICertificate(chainText(leaf, root.Raw)); err != nil {
		m.node.Logger.Warn("the API's certificate is in use, but not on disk", "error", err)
	}
	return nil
}

package entry

import (
	"crypto/tls"
	"errors"
	"slices"

	"cloakroom/cluster/cert"
	"cloakroom/node/folder"
)

// APITLS returns the TLS configuration of an API server that uses the cluster's own certificates.
// Unlike [Door.TLS], it also serves callers without TLS 1.3 or Ed25519.
func (d *Door) APITLS() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12, GetCertificate: d.apiCertificate,
		CipherSuites: []uint16{ // for TLS 1.2; the default includes CBC
			tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
			tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
			tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
		},
	}
}

// apiCertificate chooses the certificate that the caller can verify.
func (d *Door) apiCertificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	if !slices.Contains(hello.SignatureSchemes, tls.Ed25519) {
		if own, _, err := d.apiCreds.current(); err == nil {
			own.Certificate = own.Certificate[:1] // the caller may have another node's copy of the root
			return &own, nil
		}
	}
	return d.ownCertificate(hello)
}

// loadAPICertificate reads api.crt, so that callers can verify this node while it is sealed.
func (d *Door) loadAPICertificate() {
	d.apiCreds.useKey(d.creds.own())
	text, err := d.cfg.Folder.APICertificate()
	if err == nil {
		err = d.apiCreds.readChain(text)
	}
	if err != nil && !errors.Is(err, folder.ErrMissing) {
		d.cfg.Logger.Warn("api.crt is ignored; the node replaces it once it has the keys", "error", err)
	}
}

// renewAPICertificate signs this node's certificate under the P-256 root, if the node has the keys.
// A node with a folder does so even if its API uses other certificates: any node may be asked for the root.
func (d *Door) renewAPICertificate() error {
	d.apiCreds.installMu.Lock()
	defer d.apiCreds.installMu.Unlock()
	d.keysMu.RLock()
	defer d.keysMu.RUnlock()
	if d.keyState.Load() == nil || d.cfg.Folder == nil && !d.cfg.OwnTLS {
		return nil
	}
	signer, err := d.keys.APICA()
	if err != nil {
		return err
	}
	root, err := d.rootFor(&d.apiCreds, signer, cert.NewAPIRoot)
	if err != nil {
		return err
	}
	key := d.creds.own()
	leaf, err := cert.IssueAPI(root, signer, d.complete(d.ownRequest(), key.Public(), root))
	if err != nil {
		return err
	}
	d.apiCreds.useKey(key)
	if err := d.apiCreds.set(leaf, root.Raw); err != nil || d.cfg.Folder == nil {
		return err
	}
	if err := d.cfg.Folder.SaveAPICertificate(chainText(leaf, root.Raw)); err != nil {
		d.cfg.Logger.Warn("the API's certificate is in use, but not on disk", "error", err)
	}
	return nil
}

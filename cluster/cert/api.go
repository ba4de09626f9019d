package cert

import (
	"crypto"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"fmt"
	"io"
	"time"
)

// maxAPIValidity stays below the 825 days that Apple's systems accept for a server
// (https://support.apple.com/103769).
const maxAPIValidity = 824 * 24 * time.Hour

// NewAPIRoot returns the self-signed root, in DER, for API clients that do not support Ed25519.
// signer holds a P-256 key.
func NewAPIRoot(signer crypto.Signer, cluster [16]byte, notBefore, notAfter time.Time, random io.Reader) ([]byte, error) {
	if err := checkLifetime(notBefore, notAfter, random); err != nil {
		return nil, fmt.Errorf("root of the API: %w", err)
	}
	return signRoot(signer, "cloakroom API "+hex.EncodeToString(cluster[:]), notBefore, notAfter, random)
}

// IssueAPI returns a server certificate for the hosts of req, in DER. It has neither
// [ServerName] nor a node's URI, so it is useless at the cluster port.
func IssueAPI(root *x509.Certificate, signer crypto.Signer, req Request) ([]byte, error) {
	if latest := req.NotBefore.Add(maxAPIValidity); req.NotAfter.After(latest) {
		req.NotAfter = latest
	}
	if err := req.check(root); err != nil {
		return nil, err
	}
	return signLeaf(&x509.Certificate{
		Subject:               pkix.Name{CommonName: req.Node},
		NotBefore:             req.NotBefore,
		NotAfter:              req.NotAfter,
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true,
	}, root, signer, &req)
}

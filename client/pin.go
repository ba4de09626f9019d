package client

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"cloakroom/internal/dates"
)

// Fingerprint returns the fingerprint that identifies a node or a cluster: "sha256:" and the
// base64url of the SHA-256 of the certificate's public key (its SubjectPublicKeyInfo). All
// certificates of a node have the same fingerprint. A cluster's fingerprint is that of its CA.
func Fingerprint(c *x509.Certificate) string {
	sum := sha256.Sum256(c.RawSubjectPublicKeyInfo)
	return fingerprintScheme + base64.RawURLEncoding.EncodeToString(sum[:])
}

const fingerprintScheme = "sha256:"

// CheckFingerprint returns an error if text does not have the form of a fingerprint.
func CheckFingerprint(text string) error {
	digits, found := strings.CutPrefix(text, fingerprintScheme)
	sum, err := base64.RawURLEncoding.Strict().DecodeString(digits)
	if !found || err != nil || len(sum) != sha256.Size {
		return errors.New("a fingerprint is sha256: and 43 characters")
	}
	return nil
}

// FingerprintError means that the server's fingerprint differs from the expected one, or that
// no fingerprint is known for the server.
type FingerprintError struct {
	Host          string
	Node, Cluster string // the fingerprints that the server showed; Cluster may be empty
	Want          string // "" if none is known
}

// Error names the host and the fingerprint that it showed.
func (e *FingerprintError) Error() string {
	if e.Want == "" {
		return fmt.Sprintf("%s is not known yet: it shows the fingerprint %s", e.Host, e.Node)
	}
	return fmt.Sprintf("%s is not the server with the fingerprint %s: it shows %s", e.Host, e.Want, e.Node)
}

// Pin returns a [Config.Peer] that accepts only the node, or the nodes of the cluster, with the
// fingerprint want. host appears in the error.
func Pin(host, want string) func(node, cluster string) error {
	return func(node, cluster string) error {
		if want == "" || node != want && cluster != want {
			return &FingerprintError{Host: host, Node: node, Cluster: cluster, Want: want}
		}
		return nil
	}
}

// PeerTLS returns the TLS configuration for dialling host, a name or an IP address. It checks
// the server by its fingerprints, as described at [Config.Peer].
func PeerTLS(host string, peer func(node, cluster string) error) *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS13,
		InsecureSkipVerify: true, // verifyPeer checks the key instead
		VerifyConnection:   verifyPeer(host, peer),
	}
}

// verifyPeer returns a check that passes the server's fingerprints to peer. The handshake has
// proved that the server holds the key of its certificate. The cluster's fingerprint is passed only
// if the CA in the server's chain signed that certificate for this host. Every node has a certificate
// from the CA, and could otherwise impersonate another node.
func verifyPeer(host string, peer func(node, cluster string) error) func(tls.ConnectionState) error {
	return func(state tls.ConnectionState) error {
		leaf := state.PeerCertificates[0] // TLS 1.3: a server has one
		cluster, misdatedCA, misdated := "", "", error(nil)
		for _, root := range state.PeerCertificates[1:] {
			if !root.IsCA || leaf.VerifyHostname(host) != nil {
				continue
			}
			if err := verifyBy(leaf, root); err == nil {
				cluster = Fingerprint(root)
			} else if dates.Refused(err) != nil && leaf.CheckSignatureFrom(root) == nil {
				misdated, misdatedCA = err, Fingerprint(root)
			}
		}
		err := peer(Fingerprint(leaf), cluster)
		if pin, is := errors.AsType[*FingerprintError](err); is && misdated != nil && (pin.Want == "" || pin.Want == misdatedCA) {
			return fmt.Errorf("%w: %w", err, misdated) // a wrong clock must not look like an impostor
		}
		return err
	}
}

// verifyBy verifies the leaf against one root, including the period of validity.
func verifyBy(leaf, root *x509.Certificate) error {
	roots := x509.NewCertPool()
	roots.AddCert(root)
	_, err := leaf.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}})
	return err
}

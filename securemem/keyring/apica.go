package keyring

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"cloakroom/internal/collector"
)

const apiCAPurpose = "api-ca"

// APICA returns the key of the API's second certificate authority as a signer for crypto/x509:
// ECDSA on P-256 with SHA-256. It is derived from the newest cluster CA key, so all nodes have the
// same key. The signer holds no secret: each signature derives the key again and schedules a garbage
// collection that wipes it. After Close, APICA and the signer return [ErrClosed].
func (k *Keyring) APICA() (crypto.Signer, error) {
	s := &apiSigner{keyring: k, parent: k.ring.Load().newest(caKey)}
	err := s.use(func(key *ecdsa.PrivateKey) error {
		s.public = key.PublicKey // a copy: a pointer would keep the private half alive
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("derive the key of the API's CA: %w", err)
	}
	return s, nil
}

type apiSigner struct {
	keyring *Keyring
	parent  *entry
	public  ecdsa.PublicKey
}

// Public implements crypto.Signer. It returns an *ecdsa.PublicKey.
func (s *apiSigner) Public() crypto.PublicKey { return &s.public }

// Sign implements crypto.Signer. It takes no randomness (RFC 6979).
func (s *apiSigner) Sign(_ io.Reader, digest []byte, opts crypto.SignerOpts) (sig []byte, err error) {
	err = s.use(func(key *ecdsa.PrivateKey) (err error) {
		sig, err = key.Sign(nil, digest, opts)
		return errors.Join(err, uncache(key))
	})
	if err != nil {
		return nil, fmt.Errorf("sign with the API's CA: %w", err)
	}
	return sig, nil
}

// use derives the private key and calls f with it, inside securemem.Do. One candidate in 2^32 is not a
// valid scalar; then the next candidate is derived (rejection sampling).
func (s *apiSigner) use(f func(*ecdsa.PrivateKey) error) error {
	k := s.keyring
	k.mu.Lock() // keeps Close from wiping the parent key
	defer k.mu.Unlock()
	if k.closed {
		return ErrClosed
	}
	defer collector.Soon()
	for candidate := range byte(16) {
		err := k.derive(s.parent.secret, apiCAPurpose, []byte{candidate}, func(scalar []byte) error {
			key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), scalar)
			if err != nil {
				return errScalar
			}
			return f(key)
		})
		if !errors.Is(err, errScalar) {
			return err
		}
	}
	return errScalar
}

var errScalar = errors.New("not a scalar of P-256")

// uncache destroys key and evicts it from the global cache of crypto/ecdsa. The cache would keep a
// copy until a runtime cleanup runs, and there is no way to wait for that. The cache is indexed by
// the key's address, so signing with another key at that address replaces the copy.
func uncache(key *ecdsa.PrivateKey) error {
	one, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), []byte{keyBytes - 1: 1})
	if err != nil {
		return err
	}
	*key = *one
	_, err = key.Sign(nil, make([]byte, sha256.Size), crypto.SHA256)
	return err
}

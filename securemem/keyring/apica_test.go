package keyring

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hkdf"
	"crypto/sha256"
	"errors"
	"testing"
)

// Callers keep the authority in their trust stores, so its derivation must never change.
func TestAPICAIsDerivedAsDocumented(t *testing.T) {
	cfg := testConfig(t)
	k := newTestKeyring(t, cfg)
	var scalar []byte
	k.ring.Load().newest(caKey).secret.Use(func(seed []byte) {
		scalar, _ = hkdf.Key(sha256.New, seed, cfg.Cluster[:], "cloakroom/v1/api-ca\x00\x00", 32)
	})
	want, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), scalar)
	if err != nil {
		t.Fatal(err)
	}
	signer, err := k.APICA()
	if err != nil {
		t.Fatal(err)
	}
	digest := sha256.Sum256([]byte("certificate"))
	sig, err := signer.Sign(nil, digest[:], crypto.SHA256)
	if err != nil || !want.PublicKey.Equal(signer.Public()) || !ecdsa.VerifyASN1(&want.PublicKey, digest[:], sig) {
		t.Errorf("another key has signed, or none: %v", err)
	}
	k.Close()
	if _, err := signer.Sign(nil, digest[:], crypto.SHA256); !errors.Is(err, ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
}

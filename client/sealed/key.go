package sealed

import (
	"bytes"
	"crypto/ecdh"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/hpke"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
)

const (
	publicBlock  = "PUBLIC KEY"
	privateBlock = "PRIVATE KEY"
)

// keyID is the start of the SHA-256 of a public key.
type keyID [8]byte

// PublicKey is the key of a reader. Writers seal with it.
type PublicKey struct {
	key hpke.PublicKey
	id  keyID
	pem string
}

// PrivateKey opens the values that were sealed for its public key. It prints as [secret].
type PrivateKey struct {
	secret func() *ecdh.PrivateKey // a function, so that printing by reflection cannot reach the key
	public *PublicKey
}

// GenerateKey returns a new key pair.
func GenerateKey() (*PrivateKey, error) {
	key, err := ecdh.X25519().GenerateKey(rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate key: %w", err)
	}
	return newPrivateKey(key)
}

// ParsePublicKey reads an X25519 key from the one PEM block "PUBLIC KEY" in text.
func ParsePublicKey(text []byte) (*PublicKey, error) {
	key, err := parsePEM[*ecdh.PublicKey](text, publicBlock, x509.ParsePKIXPublicKey)
	if err != nil {
		return nil, err
	}
	return newPublicKey(key)
}

// ParsePrivateKey reads an X25519 key from the one PEM block "PRIVATE KEY" in text.
func ParsePrivateKey(text []byte) (*PrivateKey, error) {
	key, err := parsePEM[*ecdh.PrivateKey](text, privateBlock, x509.ParsePKCS8PrivateKey)
	if err != nil {
		return nil, err
	}
	return newPrivateKey(key)
}

func newPublicKey(key *ecdh.PublicKey) (*PublicKey, error) {
	wrapped, err1 := hpke.NewDHKEMPublicKey(key)
	der, err2 := x509.MarshalPKIXPublicKey(key)
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	sum := sha256.Sum256(key.Bytes())
	return &PublicKey{wrapped, keyID(sum[:]), string(pem.EncodeToMemory(&pem.Block{Type: publicBlock, Bytes: der}))}, nil
}

func newPrivateKey(key *ecdh.PrivateKey) (*PrivateKey, error) {
	public, err := newPublicKey(key.PublicKey())
	if err != nil {
		return nil, err
	}
	return &PrivateKey{func() *ecdh.PrivateKey { return key }, public}, nil
}

// PEM returns the key as [ParsePublicKey] reads it.
func (k *PublicKey) PEM() []byte { return []byte(k.pem) }

// String returns the key id in hexadecimal.
func (k *PublicKey) String() string { return hex.EncodeToString(k.id[:]) }

// Public returns the key that writers need.
func (k *PrivateKey) Public() *PublicKey { return k.public }

// PEM returns the key as [ParsePrivateKey] reads it.
func (k *PrivateKey) PEM() []byte {
	der, err := x509.MarshalPKCS8PrivateKey(k.secret())
	if err != nil {
		panic(err) // PKCS #8 can hold every X25519 key
	}
	return pem.EncodeToMemory(&pem.Block{Type: privateBlock, Bytes: der})
}

// Format prints a placeholder, whatever the verb.
func (PrivateKey) Format(s fmt.State, _ rune) { io.WriteString(s, "[secret]") }

func (k *PrivateKey) key() hpke.PrivateKey {
	key, err := hpke.NewDHKEMPrivateKey(k.secret())
	if err != nil {
		panic(err) // HPKE takes every X25519 key
	}
	return key
}

// parsePEM returns the key in the one block of the wanted type. It ignores a byte order mark,
// indentation, other blocks and other text. Its errors quote nothing of text.
func parsePEM[K any](text []byte, want string, parseDER func([]byte) (any, error)) (none K, err error) {
	text = regexp.MustCompile(`(?m)^[ \t\x{feff}]+`).ReplaceAll(text, nil)
	var der []byte
	other := ""
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		switch {
		case block.Type != want:
			other = block.Type
		case der != nil:
			return none, fmt.Errorf("it holds several blocks %q: give each key by itself", want)
		default:
			der = block.Bytes
		}
	}
	if der == nil {
		return none, explainBlock(text, want, other)
	}
	parsed, err := parseDER(der)
	if key, ok := parsed.(K); ok && err == nil { // x509 uses the types of ecdh only for X25519
		return key, nil
	}
	switch parsed.(type) {
	case *rsa.PublicKey, *rsa.PrivateKey:
		return none, wrongAlgorithm("RSA")
	case *ecdsa.PublicKey, *ecdsa.PrivateKey:
		return none, wrongAlgorithm("EC")
	case ed25519.PublicKey, ed25519.PrivateKey:
		return none, wrongAlgorithm("Ed25519")
	}
	return none, errors.New("the key is damaged, or is not an X25519 key")
}

// explainBlock says why text has no block of the wanted type. other is the type of a block that it has.
func explainBlock(text []byte, want, other string) error {
	switch algorithm, _, _ := strings.Cut(other, " "); {
	case other == publicBlock:
		return errors.New("it is a public key, and opening needs the private key")
	case other == privateBlock:
		return errors.New("it is a private key, and sealing needs the public key")
	case algorithm == "RSA", algorithm == "EC", algorithm == "OPENSSH":
		return wrongAlgorithm(algorithm)
	case algorithm == "ENCRYPTED":
		return errors.New("the key is encrypted with a passphrase: decrypt it with `openssl pkey`")
	case bytes.Contains(text, []byte("-----BEGIN "+want)):
		return errors.New("the PEM block is truncated or damaged")
	}
	return fmt.Errorf("it holds no PEM block %q", want)
}

func wrongAlgorithm(name string) error {
	return fmt.Errorf("it is an %s key, and sealed fields need an X25519 key", name)
}

// Package hybrid makes post-quantum age identities from a 32-byte seed in guarded memory
// (age-encryption.org/v1, recipient type mlkem768x25519: HPKE, RFC 9180, with X-Wing). The age module
// makes identities only from text, which would copy the seed into a string. This package uses the
// standard library's HPKE instead. Tests check that it and the age module decrypt each other's files.
//
// Pass [NewRecipient] to age.Encrypt and [NewIdentity] to age.Decrypt. The package never copies a
// seed, and expands one only inside securemem.Do. Everything is safe for concurrent use.
package hybrid

import (
	"crypto/hpke"
	"encoding/base64"
	"fmt"
	"slices"

	"filippo.io/age"

	"cloakroom/internal/collector"
	"cloakroom/securemem"
)

const (
	stanzaType   = "mlkem768x25519"
	stanzaInfo   = "age-encryption.org/mlkem768x25519"
	stanzaLabel  = "postquantum" // age refuses to mix recipients with and without this label
	wrappedBytes = 16 + 16       // a file key and its tag

	// SeedBytes is the length of a seed.
	SeedBytes = 32
)

// Unwrap returns the file key that one of stanzas holds for the identity of seed, or nil if none does.
// It skips malformed stanzas and those of other types. Afterwards the caller runs the garbage collector
// twice, which wipes the expanded seed.
func Unwrap(seed *securemem.Secret, stanzas []*age.Stanza) (fileKey []byte) {
	for _, s := range stanzas {
		if s.Type != stanzaType || len(s.Args) != 1 || len(s.Body) != wrappedBytes {
			continue
		}
		enc, err := base64.RawStdEncoding.Strict().DecodeString(s.Args[0])
		if err != nil {
			continue
		}
		seed.Use(func(seed []byte) { fileKey = unwrap(seed, enc, s.Body) })
		if fileKey != nil {
			return fileKey
		}
	}
	return nil
}

// unwrap returns the file key, or nil if it was wrapped for another recipient.
func unwrap(seed, enc, wrapped []byte) []byte {
	to, err := hpke.NewRecipient(enc, privateKey(seed), hpke.HKDFSHA256(), hpke.ChaCha20Poly1305(), []byte(stanzaInfo))
	if err != nil {
		return nil
	}
	fileKey, err := to.Open(nil, wrapped)
	if err != nil {
		return nil
	}
	return fileKey
}

func privateKey(seed []byte) hpke.PrivateKey {
	key, err := hpke.MLKEM768X25519().NewPrivateKey(seed)
	if err != nil {
		panic("hybrid: a seed has another length than 32 bytes")
	}
	return key
}

// Identity decrypts files that were encrypted to the recipient of a seed. It holds no expanded key:
// each Unwrap expands the seed (0.3 ms) and then runs the garbage collector (milliseconds).
// It is valid until the seed is destroyed.
type Identity struct{ seed *securemem.Secret }

// NewIdentity returns the identity of seed. The caller still owns seed.
func NewIdentity(seed *securemem.Secret) *Identity { return &Identity{seed} }

// Unwrap implements age.Identity.
func (i *Identity) Unwrap(stanzas []*age.Stanza) ([]byte, error) {
	defer collector.Run()
	if key := Unwrap(i.seed, stanzas); key != nil {
		return key, nil
	}
	return nil, age.ErrIncorrectIdentity
}

// Recipient is the public half of an identity.
type Recipient struct {
	key  hpke.PublicKey
	text string
}

// NewRecipient computes the recipient of seed. Afterwards the caller runs the garbage collector,
// as after [Unwrap].
func NewRecipient(seed *securemem.Secret) *Recipient {
	var public []byte
	seed.Use(func(seed []byte) { public = privateKey(seed).PublicKey().Bytes() })
	// Copy the key out of the memory that securemem.Do wipes.
	public = slices.Clone(public)
	key, err := hpke.MLKEM768X25519().NewPublicKey(public)
	if err != nil {
		panic("hybrid: a public key of our own is none")
	}
	return &Recipient{key, encodeText(public)}
}

// String returns the recipient as age writes it: "age1pq1…".
func (r *Recipient) String() string { return r.text }

// Wrap implements age.Recipient.
func (r *Recipient) Wrap(fileKey []byte) ([]*age.Stanza, error) {
	stanzas, _, err := r.WrapWithLabels(fileKey)
	return stanzas, err
}

// WrapWithLabels implements age.RecipientWithLabels. Call it inside securemem.Do, because its
// intermediate values are as secret as the file key.
func (r *Recipient) WrapWithLabels(fileKey []byte) ([]*age.Stanza, []string, error) {
	enc, to, err := hpke.NewSender(r.key, hpke.HKDFSHA256(), hpke.ChaCha20Poly1305(), []byte(stanzaInfo))
	if err != nil {
		return nil, nil, fmt.Errorf("wrap file key: %w", err)
	}
	wrapped, err := to.Seal(nil, fileKey)
	if err != nil {
		return nil, nil, fmt.Errorf("wrap file key: %w", err)
	}
	stanza := &age.Stanza{Type: stanzaType, Args: []string{base64.RawStdEncoding.EncodeToString(enc)}, Body: wrapped}
	return []*age.Stanza{stanza}, []string{stanzaLabel}, nil
}

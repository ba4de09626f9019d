package handover

import (
	"context"
	"crypto/hpke"
	"errors"
	"fmt"

	"cloakroom/internal/collector"
	"cloakroom/securemem"
)

// Encrypted keyring, format 1. HPKE (RFC 9180) in export-only mode, with the KEM MLKEM768-X25519 and
// the KDF HKDF-SHA-256, derives a 32-byte key from
//
//	info     "cloakroom/v1/hand-over" ‖ 0x00 ‖ cluster (16) ‖
//	         giver, taker, incarnation of the taker, each after its length (1)
//	context  "keyring"
//
// That key is used once, to encrypt the keyring with AES-256-GCM. The nonce is all zeros, and the
// additional data is the connection's TLS exporter value (32). Export-only mode is used because the
// library's AEAD would decrypt the keyring onto the heap.
const (
	infoPrefix    = "cloakroom/v1/hand-over\x00"
	exportContext = "keyring"
)

const concealed = "[secret]"

// ErrDecrypt is returned by [Request.Open] if the keyring is damaged, or was encrypted for another
// request or connection, or by another node.
var ErrDecrypt = errors.New("the keys were encrypted for another hand-over, or damaged")

// Parties identifies the two ends of a hand-over and their connection. Decryption succeeds only with
// the same Parties as encryption.
type Parties struct {
	Cluster      [16]byte
	Giver, Taker string
	Life         string // the taker's incarnation
	Bound        [32]byte
}

func (p *Parties) info() []byte {
	info := append([]byte(infoPrefix), p.Cluster[:]...)
	for _, text := range [...]string{p.Giver, p.Taker, p.Life} {
		info = append(append(info, byte(len(text))), text...)
	}
	return info
}

// suite returns the HPKE algorithms that both ends use.
func suite() (hpke.KEM, hpke.KDF, hpke.AEAD) {
	return hpke.MLKEM768X25519(), hpke.HKDFSHA256(), hpke.ExportOnly()
}

// Request is the taker's single-use key pair for one hand-over. The private key stays on the heap until
// it is collected. It can decrypt only a message that the TLS connection protects as well.
type Request struct {
	key    hpke.PrivateKey
	public []byte
}

// NewRequest generates a key pair.
func NewRequest() (*Request, error) {
	r := new(Request)
	var err error
	securemem.Do(func() {
		kem, _, _ := suite()
		if r.key, err = kem.GenerateKey(); err == nil {
			r.public = r.key.PublicKey().Bytes()
		}
	})
	if err != nil {
		return nil, fmt.Errorf("make key for a hand-over: %w", err)
	}
	return r, nil
}

// Public returns the public key, 1216 bytes.
func (r *Request) Public() []byte { return r.public }

// String hides the key.
func (*Request) String() string { return concealed }

// GoString hides the key.
func (*Request) GoString() string { return concealed }

// Encrypt encrypts the encoded keyring in blob to the public key of a [Request]. It reads blob in place,
// in guarded memory.
func Encrypt(mem *securemem.Memory, public []byte, parties Parties, blob *securemem.Secret) (encapsulated, encrypted []byte, err error) {
	defer collector.Soon()
	var key []byte
	securemem.Do(func() { encapsulated, key, err = export(public, parties.info()) })
	if err != nil {
		return nil, nil, fmt.Errorf("encrypt keys: %w", err)
	}
	aead, err := mem.NewAEAD(key)
	clear(key)
	if err != nil {
		return nil, nil, fmt.Errorf("encrypt keys: %w", err)
	}
	defer aead.Destroy()
	nonce := make([]byte, securemem.NonceBytes)
	encrypted = make([]byte, 0, blob.Len()+securemem.TagBytes)
	blob.Use(func(b []byte) { encrypted = aead.Seal(encrypted, nonce, b, parties.Bound[:]) })
	return encapsulated, encrypted, nil
}

// export is the giver's half of the key agreement.
func export(public, info []byte) (encapsulated, key []byte, err error) {
	kem, kdf, none := suite()
	to, err := kem.NewPublicKey(public)
	if err != nil {
		return nil, nil, err
	}
	encapsulated, sender, err := hpke.NewSender(to, kdf, none, info)
	if err != nil {
		return nil, nil, err
	}
	key, err = sender.Export(exportContext, securemem.KeyBytes)
	return encapsulated, key, err
}

// Open decrypts a keyring into a guarded buffer, passes the buffer to use, and wipes it afterwards.
// It returns [ErrDecrypt] unless the keyring was encrypted for r and these parties. ctx bounds the wait
// for a buffer.
func (r *Request) Open(ctx context.Context, mem *securemem.Memory, parties Parties, encapsulated, encrypted []byte, use func(blob []byte) error) error {
	if len(encrypted) < securemem.TagBytes {
		return ErrDecrypt
	}
	defer collector.Soon()
	buf, err := mem.Pool().Get(ctx, len(encrypted))
	if err != nil {
		return fmt.Errorf("open keys: %w", err)
	}
	defer buf.Release()
	var key []byte
	securemem.Do(func() {
		_, kdf, none := suite()
		recipient, failed := hpke.NewRecipient(encapsulated, r.key, kdf, none, parties.info())
		if failed == nil {
			key, failed = recipient.Export(exportContext, securemem.KeyBytes)
		}
		err = failed
	})
	if err != nil {
		return fmt.Errorf("%w: %w", ErrDecrypt, err)
	}
	aead, err := mem.NewAEAD(key)
	clear(key)
	if err != nil {
		return fmt.Errorf("open keys: %w", err)
	}
	defer aead.Destroy()
	var blob []byte
	securemem.Do(func() {
		blob, err = aead.Open(buf.Bytes()[:0], make([]byte, securemem.NonceBytes), encrypted, parties.Bound[:])
	})
	if err != nil {
		return ErrDecrypt
	}
	return use(blob)
}

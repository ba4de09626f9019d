package audit

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"hash/maphash"
	"time"
)

// Actor is the encrypted name of the person on whose behalf a service says that it calls. A line
// holds the base64url of:
//
//	bytes  what
//	1      format, 1
//	2      the month of the key: 12 × year + month - 1, big-endian
//	24     a random nonce
//	32 n   the actor, padded with zeros, under XChaCha20-Poly1305 with the first 3 bytes as additional data
//	16     the tag
type Actor struct {
	text string
	hash uint64 // equal for equal actors within one process
}

const (
	actorFormat  = 1
	actorHeader  = 3
	actorNonce   = 24
	actorPadding = 32
)

// AEAD is XChaCha20-Poly1305 under the key of one month.
type AEAD interface {
	Seal(dst, nonce, plaintext, ad []byte) []byte
	Open(dst, nonce, encrypted, ad []byte) ([]byte, error)
	Destroy()
}

// ActorKeys returns a new cipher for a month in UTC.
type ActorKeys func(year int, month time.Month) (AEAD, error)

// Actors encrypts actors. It is safe for concurrent use.
type Actors struct {
	seed maphash.Seed
	key  sharedKey[AEAD]
}

// NewActors returns an Actors that derives its key on first use. Close it before closing the keyring that keys uses.
func NewActors(keys ActorKeys, replaced ...Replacement) *Actors {
	a := &Actors{seed: maphash.MakeSeed(), key: sharedKey[AEAD]{key: monthKey[AEAD]{keys: keys}}}
	replaceActorKeys(&a.key.key, replaced)
	return a
}

// Encrypt encrypts an actor under the key for the month of now. actor must contain no zero byte.
func (a *Actors) Encrypt(actor []byte, now time.Time) (Actor, error) {
	const start = actorHeader + actorNonce
	year, month, _ := now.UTC().Date()
	end := start + (len(actor)+actorPadding-1)/actorPadding*actorPadding
	b := make([]byte, end, end+16)
	b[0] = actorFormat
	binary.BigEndian.PutUint16(b[1:], uint16(12*year+int(month)-1))
	rand.Read(b[actorHeader:start])
	err := a.key.use(now, func(c AEAD) {
		copy(b[start:], actor)
		b = c.Seal(b[:start], b[actorHeader:start], b[start:], b[:actorHeader])
	})
	return Actor{base64.RawURLEncoding.EncodeToString(b), maphash.Bytes(a.seed, actor)}, err
}

// Close destroys the key.
func (a *Actors) Close() { a.key.close() }

// decryptActor decrypts the "actor" member of a line that was written at that time.
func decryptActor(key *monthKey[AEAD], written time.Time, text string) (string, error) {
	const start = actorHeader + actorNonce
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(b) < start || b[0] != actorFormat {
		return "", errLine
	}
	months := int(binary.BigEndian.Uint16(b[1:]))
	if _, err := key.load(keyID{months / 12, time.Month(months%12 + 1), key.idAt(written).replacements}); err != nil {
		return "", err
	}
	actor, err := key.cipher.Open(b[start:start], b[actorHeader:start], b[start:], b[:actorHeader])
	if err != nil {
		return "", errLine
	}
	return string(bytes.TrimRight(actor, "\x00")), nil
}

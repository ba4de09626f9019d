// Package recovery makes and combines the shares of a cluster's recovery secret. After all nodes have
// stopped, only this secret can decrypt the cluster's keyring files.
//
// The secret is a random scalar of Ristretto255, split among n custodians so that any k can restore it
// and k-1 learn nothing (Shamir, by circl's secretsharing). HKDF derives from it the seed of a
// post-quantum age identity, to which keyring files are encrypted. The secret itself is stored nowhere.
//
// [Make] creates the shares when a cluster is founded, and [Deliver] encrypts each to its custodian.
// After a full stop, [Collector.Offer] takes the shares one by one and returns the seed when it has k.
//
// Secrets and shares exist only in guarded memory. A [Collector] is safe for concurrent use.
package recovery

import (
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"

	"filippo.io/age"
	"github.com/cloudflare/circl/group"
	"github.com/cloudflare/circl/secretsharing"

	"cloakroom/internal/collector"
	"cloakroom/securemem"
	"cloakroom/securemem/hybrid"
)

// MaxShares bounds how many people share a secret.
const MaxShares = 32

// Public is the public information about a recovery secret. It is stored in the
// header of every keyring file and in the directory.
type Public struct {
	// Recipient is the public half of the age identity, "age1pq1…".
	Recipient string `json:"recipient"`
	// Threshold is how many shares restore the secret.
	Threshold int `json:"threshold"`
	// Shares holds the SHA-256 of each share; share i is at index i-1. The hashes identify a wrong
	// share and reveal nothing else, because a share has 252 random bits.
	Shares []Hash `json:"shares"`
	// Others holds the fingerprints of the cluster's other sets of shares: replaced ones, and new ones
	// that are not in force.
	Others []string `json:"others,omitempty"`
}

// Hash is a SHA-256; its text form is hex.
type Hash [sha256.Size]byte

// MarshalText returns 64 hex digits.
func (h Hash) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, h[:]), nil }

// UnmarshalText parses 64 hex digits.
func (h *Hash) UnmarshalText(text []byte) error {
	if len(text) != 2*len(h) {
		return errors.New("want 64 hex digits")
	}
	if _, err := hex.Decode(h[:], text); err != nil {
		return errors.New("want 64 hex digits")
	}
	return nil
}

// Check returns an error if the recipient, the threshold or the number of shares is invalid.
func (p *Public) Check() error {
	if _, err := age.ParseHybridRecipient(p.Recipient); err != nil {
		return errors.New("recovery: the recipient is none of age's post-quantum kind")
	}
	return checkNumbers(p.Threshold, len(p.Shares))
}

func checkNumbers(k, n int) error {
	switch {
	case n < 1 || n > MaxShares:
		return fmt.Errorf("recovery: %d shares: want 1 to %d", n, MaxShares)
	case k < 1 || k > n:
		return fmt.Errorf("recovery: %d of %d shares: want 1 to %d", k, n, n)
	}
	return nil
}

// Fingerprint identifies the secret: it returns the first 16 hex digits of the
// SHA-256 of the recipient's text. Every share carries the fingerprint.
func (p *Public) Fingerprint() string {
	f := p.fingerprint()
	return hex.EncodeToString(f[:])
}

func (p *Public) fingerprint() fingerprint {
	sum := securemem.SHA256([]byte(p.Recipient))
	return fingerprint(sum[:])
}

// AgeRecipient returns the recipient to which keyring files are encrypted.
func (p *Public) AgeRecipient() (age.Recipient, error) {
	r, err := age.ParseHybridRecipient(p.Recipient)
	if err != nil {
		return nil, errors.New("recovery: the recipient is none of age's post-quantum kind")
	}
	return r, nil
}

// Make generates a recovery secret for a cluster and splits it into n shares, any k of which restore
// it. The shares are texts. The caller delivers each one and then destroys it.
func Make(memory *securemem.Memory, cluster [16]byte, k, n int) (*Public, []*securemem.Secret, error) {
	if err := checkNumbers(k, n); err != nil {
		return nil, nil, err
	}
	defer collector.Run()
	values, seed, err := split(memory, cluster, k, n)
	if err != nil {
		return nil, nil, fmt.Errorf("make recovery secret: %w", err)
	}
	defer seed.Destroy()
	defer values.Destroy()
	public := &Public{Recipient: hybrid.NewRecipient(seed).String(), Threshold: k}
	shares := make([]*securemem.Secret, 0, n)
	for i := range n {
		text, err := memory.NewSecret(TextBytes)
		if err != nil {
			for _, s := range shares {
				s.Destroy()
			}
			return nil, nil, fmt.Errorf("make recovery secret: %w", err)
		}
		share := share{fingerprint: public.fingerprint(), threshold: byte(k), index: byte(i + 1)}
		values.Use(func(b []byte) {
			share.value = b[i*valueBytes : (i+1)*valueBytes]
			text.Use(func(to []byte) { public.Shares = append(public.Shares, share.write(to)) })
		})
		shares = append(shares, text)
	}
	return public, shares, nil
}

// split generates a secret scalar. It returns the concatenated values of its n shares, and the seed
// derived from it.
func split(memory *securemem.Memory, cluster [16]byte, k, n int) (values, seed *securemem.Secret, err error) {
	if values, err = memory.NewSecret(n * valueBytes); err != nil {
		return nil, nil, err
	}
	if seed, err = memory.NewSecret(hybrid.SeedBytes); err != nil {
		values.Destroy()
		return nil, nil, err
	}
	values.Use(func(to []byte) {
		secret := group.Ristretto255.RandomNonZeroScalar(nil) // draws from crypto/rand
		for i, s := range secretsharing.New(nil, uint(k-1), secret).Share(uint(n)) {
			err = errors.Join(err, putScalar(to[i*valueBytes:(i+1)*valueBytes], s.Value))
		}
		err = errors.Join(err, derive(seed, cluster, secret))
	})
	if err != nil {
		values.Destroy()
		seed.Destroy()
		return nil, nil, err
	}
	return values, seed, nil
}

// combine restores the secret from the concatenated values of exactly k shares with distinct
// indexes, and writes the derived seed to seed.
func combine(seed *securemem.Secret, cluster [16]byte, indexes []byte, values []byte) error {
	shares := make([]secretsharing.Share, len(indexes))
	for i, index := range indexes {
		value := group.Ristretto255.NewScalar()
		if err := value.UnmarshalBinary(values[i*valueBytes : (i+1)*valueBytes]); err != nil {
			return fmt.Errorf("share %d: %w", index, errShareForm)
		}
		shares[i] = secretsharing.Share{ID: group.Ristretto255.NewScalar().SetUint64(uint64(index)), Value: value}
	}
	secret, err := secretsharing.Recover(uint(len(shares)-1), shares)
	if err != nil {
		return errors.New("combine shares: too few")
	}
	return derive(seed, cluster, secret)
}

// derive writes HKDF-SHA-256(secret, salt = cluster id, info =
// "cloakroom/v1/recovery" ‖ 0x00) to seed.
func derive(seed *securemem.Secret, cluster [16]byte, secret group.Scalar) error {
	b, err := secret.MarshalBinary()
	if err != nil {
		return err
	}
	defer clear(b)
	const info = "cloakroom/v1/recovery\x00"
	key, err := hkdf.Key(sha256.New, b, cluster[:], info, hybrid.SeedBytes) // wiped: by the next garbage collection
	if err != nil {
		return err
	}
	defer clear(key)
	seed.Use(func(to []byte) { copy(to, key) })
	return nil
}

// putScalar writes a scalar as RFC 9496 does: 32 bytes, little-endian.
func putScalar(to []byte, s group.Scalar) error {
	b, err := s.MarshalBinary()
	if err != nil {
		return err
	}
	copy(to, b)
	clear(b)
	return nil
}

package audit

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"sync"
	"time"

	"cloakroom"
)

// EncryptedID is an audit token, which names a person in the log. It is a pseudonym, encrypted with the key
// of the month in which the line was written.
type EncryptedID [16]byte

// quotedToken is the length of an audit token in a line: 22 characters of base64url, in quotes.
const quotedToken = 24

// quote writes the token as a quoted base64url string. It looks up two characters at a time, which
// takes 20 ns where encoding/base64 takes 33 (BenchmarkQuote).
func (t *EncryptedID) quote(dst *[quotedToken]byte) {
	eight := func(x uint64) uint64 { // characters of the top 48 bits
		return uint64(pairs[x>>52]) |
			uint64(pairs[x>>40&0xfff])<<16 |
			uint64(pairs[x>>28&0xfff])<<32 |
			uint64(pairs[x>>16&0xfff])<<48
	}
	binary.LittleEndian.PutUint64(dst[1:], eight(binary.BigEndian.Uint64(t[:])))
	binary.LittleEndian.PutUint64(dst[9:], eight(binary.BigEndian.Uint64(t[6:])))
	last := eight(binary.BigEndian.Uint64(t[8:]) << 32)
	binary.LittleEndian.PutUint32(dst[17:], uint32(last))
	binary.LittleEndian.PutUint16(dst[21:], uint16(last>>32))
	dst[0] = '"'
	dst[quotedToken-1] = '"'
}

// pairs has the two characters of base64url for each 12 bits. It never changes.
var pairs = func() (pairs [1 << 12]uint16) {
	var text [3]byte
	for i := range pairs {
		base64.RawURLEncoding.Encode(text[:], []byte{byte(i >> 4), byte(i << 4)})
		pairs[i] = binary.LittleEndian.Uint16(text[:])
	}
	return pairs
}()

// Cipher is a block cipher under the key of one month.
type Cipher interface {
	Encrypt(dst, src []byte)
	EncryptAll(dst, src []byte) // each block on its own
	Decrypt(dst, src []byte)
	Destroy()
}

// Keys returns a new cipher for a month in UTC.
type Keys func(year int, month time.Month) (Cipher, error)

// Replacement holds the keys for the lines from a time on, after the earlier keys were stolen.
type Replacement struct {
	At        time.Time
	Keys      Keys
	ActorKeys ActorKeys
}

// replaceKeys makes k follow a list of replacements, oldest first.
func replaceKeys(k *monthKey[Cipher], list []Replacement) {
	for _, r := range list {
		k.replaced = append(k.replaced, r.At)
		k.later = append(k.later, r.Keys)
	}
}

// replaceActorKeys is replaceKeys for the keys of actors.
func replaceActorKeys(k *monthKey[AEAD], list []Replacement) {
	for _, r := range list {
		k.replaced = append(k.replaced, r.At)
		k.later = append(k.later, r.ActorKeys)
	}
}

// monthKey holds the cipher of one month at a time.
type monthKey[C interface {
	comparable
	Destroy()
}] struct {
	keys     func(year int, month time.Month) (C, error)
	later    []func(year int, month time.Month) (C, error) // later[i] replaces keys for the lines from replaced[i] on
	replaced []time.Time                                   // when each replacement took effect
	cipher   C
	id       keyID
}

// keyID names one cipher of a monthKey.
type keyID struct {
	year         int
	month        time.Month
	replacements int
}

// idAt returns the id of the key that encrypts a line written at time t.
func (k *monthKey[C]) idAt(t time.Time) (id keyID) {
	id.year, id.month, _ = t.UTC().Date()
	for i, at := range k.replaced {
		if !t.Before(at) {
			id.replacements = i + 1
		}
	}
	return id
}

// isFor reports whether k holds the cipher for a line at time t.
func (k *monthKey[C]) isFor(t time.Time) bool { return k.cipher != *new(C) && k.id == k.idAt(t) }

// switchTo loads the cipher for a line at time t, and reports whether it had to replace the current one.
func (k *monthKey[C]) switchTo(t time.Time) (changed bool, err error) { return k.load(k.idAt(t)) }

func (k *monthKey[C]) load(id keyID) (changed bool, err error) {
	if k.cipher != *new(C) && k.id == id {
		return false, nil
	}
	k.close()
	keys := k.keys
	if id.replacements > 0 {
		keys = k.later[id.replacements-1]
	}
	cipher, err := keys(id.year, id.month)
	if err != nil {
		return false, err
	}
	k.cipher = cipher
	k.id = id
	return true, nil
}

func (k *monthKey[C]) close() {
	if none := *new(C); k.cipher != none {
		k.cipher.Destroy()
		k.cipher = none
	}
}

// sharedKey is a monthKey that is safe for concurrent use.
type sharedKey[C interface {
	comparable
	Destroy()
}] struct {
	mu  sync.RWMutex
	key monthKey[C]
}

// use calls f with the cipher of the month of t.
func (s *sharedKey[C]) use(t time.Time, f func(C)) error {
	s.mu.RLock()
	if s.key.isFor(t) {
		defer s.mu.RUnlock()
		f(s.key.cipher)
		return nil
	}
	s.mu.RUnlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, err := s.key.switchTo(t); err != nil {
		return fmt.Errorf("%w: make audit key: %v", cloakroom.ErrAuditUnavailable, err)
	}
	f(s.key.cipher)
	return nil
}

func (s *sharedKey[C]) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.key.close()
}

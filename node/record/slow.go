package record

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"cloakroom"
	"cloakroom/internal/collector"
	"cloakroom/internal/kdf"
	"cloakroom/securemem"
)

// The value of a slow field is encrypted twice. The record is an ordinary one, so that changing its dates or
// its key needs no derivation. Its value is an envelope, and docs/reference/storage-format.md#slow-fields has
// its bytes and the derivation. The slow function works on the Go heap, so it sees neither the pepper nor the key.
const (
	slowFormat = 1
	saltOffset = 4
	slowPrefix = len(SlowHeader{}) + nonceBytes
)

// slowAlgorithms maps the number in an envelope to its algorithm.
var slowAlgorithms = []string{1: kdf.Argon2id, 2: kdf.Scrypt}

// ErrSlowCost is the error for an envelope whose format or cost this program does not accept.
var ErrSlowCost = errors.New("the slow value has an unknown format, or a cost beyond the limits")

// SlowHeader is the cost and the salt of a slow value.
type SlowHeader [20]byte

// Cost returns what the derivation for h costs.
func (h *SlowHeader) Cost() kdf.Cost {
	cost := kdf.Cost{MemoryMiB: int(h[2]), Passes: int(h[3])}
	if h[0] == slowFormat && int(h[1]) < len(slowAlgorithms) {
		cost.Algorithm = slowAlgorithms[h[1]]
	}
	return cost
}

// SlowKey is the result of the derivation for one value. It decrypts nothing without the pepper. Clear it
// after use.
type SlowKey struct {
	Header  SlowHeader
	derived [32]byte
}

// SlowSize returns the length of the envelope for a value of n bytes.
func SlowSize(n int) int { return slowPrefix + paddedLen(n) + tagBytes }

// NewSlowHeader draws the salt for a new value.
func (r *Codec) NewSlowHeader(cost kdf.Cost) (SlowHeader, error) {
	if cost.Fault() != "" {
		return SlowHeader{}, ErrSlowCost
	}
	h := SlowHeader{slowFormat, byte(slices.Index(slowAlgorithms, cost.Algorithm)), byte(cost.MemoryMiB), byte(cost.Passes)}
	_, err := io.ReadFull(r.rand, h[saltOffset:])
	return h, err
}

// SlowHeaderOf returns the header of the slow value in a record.
func (r *Codec) SlowHeaderOf(tok cloakroom.RecordToken, f cloakroom.FieldNumber, rec []byte) (h SlowHeader, err error) {
	var parseErr error
	err = r.inspect(tok, f, rec, func(envelope []byte) { h, parseErr = parseEnvelope(envelope) })
	if err != nil {
		return h, err
	}
	return h, parseErr
}

// parseEnvelope checks the length and the cost of an envelope, and returns its header.
func parseEnvelope(envelope []byte) (SlowHeader, error) {
	if !isPaddedLen(len(envelope) - slowPrefix - tagBytes) {
		return SlowHeader{}, ErrSlowCost
	}
	h := SlowHeader(envelope)
	if h.Cost().Fault() != "" {
		return SlowHeader{}, ErrSlowCost
	}
	return h, nil
}

// DeriveSlow runs the slow function for key.Header, which must come from this package. It uses a worker process if it
// can. Otherwise the working memory, which would reveal the result, is wiped by the next collection.
func (r *Codec) DeriveSlow(key *SlowKey) {
	cost, salt := key.Header.Cost(), key.Header[saltOffset:]
	var x [32]byte
	defer clear(x[:])
	r.keys.PepperMAC(&x, "in", key.Header[:])
	var err error
	securemem.Do(func() { err = kdf.KeyInWorker(cost, &x, [16]byte(salt), &key.derived) })
	if err == nil {
		return
	}
	if !errors.Is(err, kdf.ErrNoWorkers) && r.logger != nil {
		r.logger.Warn("the key of a slow value is derived inside the node, which delays other requests", "error", err)
	}
	securemem.Do(func() {
		y := cost.Key(x[:], salt)
		key.derived = [32]byte(y)
		clear(y)
	})
	collector.Soon()
}

// slowCipher returns the cipher of one slow value. The caller destroys it.
func (r *Codec) slowCipher(key *SlowKey) (aead *securemem.AEAD, err error) {
	securemem.Do(func() {
		var raw [32]byte
		defer clear(raw[:])
		r.keys.PepperMAC(&raw, "out", key.derived[:])
		aead, err = r.memory.NewAEAD(raw[:])
	})
	return aead, err
}

// SealSlow is [Codec.SealAs] for the value of a slow field.
func (r *Codec) SealSlow(dst []byte, tok cloakroom.RecordToken, f cloakroom.FieldNumber, h Header, key *SlowKey, value []byte) ([]byte, error) {
	size := SlowSize(len(value))
	if size > MaxValueBytes {
		return dst, fmt.Errorf("encrypt value of field %d: %w", f, cloakroom.ErrTooLarge)
	}
	aead, err := r.slowCipher(key)
	if err != nil {
		return dst, err
	}
	defer aead.Destroy()
	return r.encrypt(dst, tok, f, h, size, func(pad []byte) error {
		binary.BigEndian.PutUint16(pad, uint16(size))
		envelope := pad[lengthBytes:][:size]
		copy(envelope, key.Header[:])
		nonce, plain := envelope[len(key.Header):slowPrefix], envelope[slowPrefix:size-tagBytes]
		if _, err := io.ReadFull(r.rand, nonce); err != nil {
			return fmt.Errorf("make nonce: %w", err)
		}
		binary.BigEndian.PutUint16(plain, uint16(len(value)))
		copy(plain[lengthBytes:], value)
		aead.Seal(plain[:0], nonce, plain, key.Header[:])
		return nil
	})
}

// OpenSlow decrypts an envelope in place, with the element of keys whose Header equals the envelope's. The envelope is the value
// that [Opener.Value] returned, so it is in guarded memory.
func (o *Opener) OpenSlow(envelope []byte, keys []SlowKey) ([]byte, error) {
	h, err := parseEnvelope(envelope)
	i := slices.IndexFunc(keys, func(key SlowKey) bool { return key.Header == h })
	if err != nil || i < 0 {
		return nil, ErrRecord
	}
	aead, err := o.codec.slowCipher(&keys[i])
	if err != nil {
		return nil, err
	}
	defer aead.Destroy()
	encrypted := envelope[slowPrefix:]
	plain, err := aead.Open(encrypted[:0], envelope[len(h):slowPrefix], encrypted, keys[i].Header[:])
	if err != nil {
		return nil, ErrRecord
	}
	value, ok := unpad(plain)
	if !ok {
		return nil, ErrRecord
	}
	return value, nil
}

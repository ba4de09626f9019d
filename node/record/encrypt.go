package record

import (
	"encoding/binary"
	"fmt"
	"io"
	"runtime"
	"slices"

	"cloakroom"
)

// Seal encrypts a value, appends the record to dst and returns the result. The value must have
// passed [Check]. expiry is in Unix seconds, or 0 for none. It is rounded down to its day (UTC) unless
// fine is set. Seal returns [cloakroom.ErrTooLarge] for a value of more than [MaxValueBytes].
//
// dst may be ordinary memory, because it never holds the plaintext.
func (r *Codec) Seal(dst []byte, tok cloakroom.RecordToken, f cloakroom.FieldNumber, domain cloakroom.Domain, expiry uint32, fine bool, value []byte) ([]byte, error) {
	return r.SealAs(dst, tok, f, Header{Domain: domain, Expiry: expiry, Fine: fine}, value)
}

// SealAs is [Codec.Seal] with the domain, expiry and dates of h.
func (r *Codec) SealAs(dst []byte, tok cloakroom.RecordToken, f cloakroom.FieldNumber, h Header, value []byte) ([]byte, error) {
	if len(value) > MaxValueBytes {
		return dst, fmt.Errorf("encrypt value of field %d: %w", f, cloakroom.ErrTooLarge)
	}
	return r.encrypt(dst, tok, f, h, len(value), func(pad []byte) error {
		binary.BigEndian.PutUint16(pad, uint16(len(value)))
		copy(pad[lengthBytes:], value)
		return nil
	})
}

// Reseal returns a record with the value of rec and the domain, expiry and dates of h.
func (r *Codec) Reseal(tok cloakroom.RecordToken, f cloakroom.FieldNumber, rec []byte, h Header) ([]byte, error) {
	n := headerLen(rec)
	if n == 0 {
		return nil, ErrRecord
	}
	aead, err := r.keys.Opening(keyOf(rec))
	if err != nil {
		return nil, err
	}
	defer runtime.KeepAlive(aead)
	o := r.Opener(f)
	defer o.Close()
	encrypted := rec[n+nonceBytes:]
	return r.encrypt(nil, tok, f, h, len(encrypted)-tagBytes-lengthBytes, func(pad []byte) error {
		if _, err := aead.Open(pad[:0], rec[n:n+nonceBytes], encrypted, o.ad.of(rec[:n], &tok)); err != nil {
			return ErrRecord
		}
		return nil
	})
}

// encrypt appends a record for a value of n bytes to dst. fill writes the plaintext into the pad.
func (r *Codec) encrypt(dst []byte, tok cloakroom.RecordToken, f cloakroom.FieldNumber, h Header, n int, fill func(pad []byte) error) ([]byte, error) {
	epoch, number, aead, err := r.keys.Sealing(1)
	if err != nil {
		return dst, fmt.Errorf("encrypt value of field %d: %w", f, err)
	}
	h.Epoch, h.Sealing = epoch, number
	start := len(dst)
	dst = h.append(slices.Grow(dst, h.SealedSize(n)))
	nonceAt := len(dst)
	dst = append(dst, zeroNonce[:]...)
	nonce := dst[nonceAt:]
	if _, err := io.ReadFull(r.rand, nonce); err != nil {
		return dst[:start], fmt.Errorf("make nonce: %w", err)
	}
	o := r.Opener(f)
	ad := o.ad.of(dst[start:nonceAt], &tok)
	r.pads.with(paddedLen(n), func(pad []byte) {
		if err = fill(pad); err == nil {
			dst = aead.Seal(dst, nonce, pad, ad)
		}
	})
	runtime.KeepAlive(aead) // the keyring may have evicted the cipher, which stays usable only while it is referenced
	o.Close()
	if err != nil {
		return dst[:start], err
	}
	return dst, nil
}

var zeroNonce [nonceBytes]byte

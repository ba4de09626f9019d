package record

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"runtime"
	"slices"

	"cloakroom"
)

// Encrypted batch, format 1, all numbers big-endian:
//
//	offset  bytes  what
//	     0      1  format, 1
//	     1      2  epoch of the data key
//	     3      4  subkey number
//	     7     12  nonce, random
//	    19      c  ciphertext, c a padded length (paddedBatchLen)
//	     …     16  tag
//
// Additional data: "cloakroom/v1/batch" ‖ 0x00 ‖ the first 7 bytes ‖ cluster id
// (16) ‖ group (4) ‖ generation (4). It begins with a letter, and a record's additional data
// never does, so neither can be decrypted as the other. Plaintext: length (4) ‖ batch ‖ zeros up to c.
const (
	batchFormat      = 1
	batchHeaderBytes = 1 + 2 + 4
	batchLengthBytes = 4
	batchLabel       = "cloakroom/v1/batch\x00"

	// MaxBatchBytes bounds a batch before encryption.
	MaxBatchBytes = 1 << 20
	// minPaddedBatchLen makes all batches of one small command the same length.
	minPaddedBatchLen = 256
)

// ErrBatch is the error for any batch that cannot be decrypted.
var ErrBatch = errors.New("encrypted batch cannot be opened")

// paddedBatchLen returns the padded length of a batch of n bytes plus its length field. It rounds up
// to a multiple of a quarter of the next lower power of two. Padding thus takes at most a fifth
// of the result, and the length reveals only about log log n bits.
func paddedBatchLen(n int) int {
	n += batchLengthBytes
	if n <= minPaddedBatchLen {
		return minPaddedBatchLen
	}
	step := 1 << (bits.Len(uint(n-1)) - 3)
	return (n + step - 1) &^ (step - 1)
}

// SealBatch encrypts a batch of commands for one generation of a group (shard) and appends the result
// to dst. The values in the batch are already encrypted; encrypting the batch hides which tokens
// arrived together. The batch therefore needs no guarded memory: it is copied to dst and encrypted in place.
func (r *Codec) SealBatch(dst []byte, group, generation uint32, batch []byte) ([]byte, error) {
	if len(batch) > MaxBatchBytes {
		return dst, fmt.Errorf("encrypt batch: %w", cloakroom.ErrTooLarge)
	}
	epoch, number, aead, err := r.keys.Sealing(1)
	if err != nil {
		return dst, fmt.Errorf("encrypt batch: %w", err)
	}
	start, padded := len(dst), paddedBatchLen(len(batch))
	dst = slices.Grow(dst, batchHeaderBytes+nonceBytes+padded+tagBytes)
	dst = append(dst, batchFormat)
	dst = binary.BigEndian.AppendUint16(dst, uint16(epoch))
	dst = binary.BigEndian.AppendUint32(dst, uint32(number))
	dst = append(dst, zeroNonce[:]...)
	nonce := dst[start+batchHeaderBytes:]
	if _, err := io.ReadFull(r.rand, nonce); err != nil {
		return dst[:start], fmt.Errorf("make nonce: %w", err)
	}
	plainAt := len(dst)
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(batch)))
	dst = append(dst, batch...)
	dst = dst[:plainAt+padded]
	clear(dst[plainAt+batchLengthBytes+len(batch):])
	ad := r.batchAD(dst[start:start+batchHeaderBytes], group, generation)
	dst = aead.Seal(dst[:plainAt], nonce, dst[plainAt:], ad)
	runtime.KeepAlive(aead)
	return dst, nil
}

// OpenBatch decrypts a batch of this group and generation and appends it to dst. It returns the
// keyring's error if the key is missing, and [ErrBatch] for any other failure.
func (r *Codec) OpenBatch(dst []byte, group, generation uint32, encrypted []byte) ([]byte, error) {
	padded := len(encrypted) - batchHeaderBytes - nonceBytes - tagBytes
	if padded < minPaddedBatchLen || padded > paddedBatchLen(MaxBatchBytes) || encrypted[0] != batchFormat {
		return dst, ErrBatch
	}
	epoch := cloakroom.Epoch(binary.BigEndian.Uint16(encrypted[1:]))
	number := cloakroom.SealingNumber(binary.BigEndian.Uint32(encrypted[3:]))
	aead, err := r.keys.Opening(epoch, number)
	if err != nil {
		return dst, fmt.Errorf("open batch: %w", err)
	}
	header, nonce := encrypted[:batchHeaderBytes], encrypted[batchHeaderBytes:batchHeaderBytes+nonceBytes]
	start := len(dst)
	plain, err := aead.Open(slices.Grow(dst, padded), nonce, encrypted[batchHeaderBytes+nonceBytes:], r.batchAD(header, group, generation))
	runtime.KeepAlive(aead)
	if err != nil {
		return dst, ErrBatch
	}
	n := binary.BigEndian.Uint32(plain[start:])
	if n > MaxBatchBytes || paddedBatchLen(int(n)) != padded {
		return dst, ErrBatch
	}
	copy(plain[start:], plain[start+batchLengthBytes:start+batchLengthBytes+int(n)])
	return plain[:start+int(n)], nil
}

func (r *Codec) batchAD(header []byte, group, generation uint32) []byte {
	ad := make([]byte, 0, len(batchLabel)+batchHeaderBytes+len(r.cluster)+4+4)
	ad = append(append(append(ad, batchLabel...), header...), r.cluster[:]...)
	ad = binary.BigEndian.AppendUint32(ad, group)
	return binary.BigEndian.AppendUint32(ad, generation)
}

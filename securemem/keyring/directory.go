package keyring

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"runtime"
	"slices"

	"cloakroom"
	"cloakroom/internal/collector"
	"cloakroom/securemem"
)

// Encrypted entry of the directory's log, format 1, all numbers big-endian:
//
//	offset  bytes  what
//	     0      1  format, 1
//	     1      2  epoch of the data key
//	     3     24  nonce, random
//	    27      c  ciphertext, c a multiple of 256
//	     …     16  tag
//
// XChaCha20-Poly1305 under HKDF(data key of the epoch, "directory-log").
// Additional data: "cloakroom/v1/directory-log" ‖ 0x00 ‖ the first 3 bytes ‖
// cluster id (16) ‖ group (4) ‖ generation (4). Plaintext: length (4) ‖ entry ‖
// zeros up to c.
//
// The directory assigns subkey numbers, so its own entries cannot depend on one. They use one key
// per epoch, and XChaCha20 because its random nonces are safe for any number of messages.
const (
	entryFormat       = 1
	entryHeaderBytes  = 1 + 2
	entryCiphertextAt = entryHeaderBytes + securemem.NonceXBytes
	entryLengthBytes  = 4
	entryPadding      = 256
	entryPurpose      = "directory-log"

	// maxPaddedEntry bounds an entry with its length and its padding.
	maxPaddedEntry = (entryLengthBytes + cloakroom.MaxEntryBytes + entryPadding - 1) / entryPadding * entryPadding
	// maxEncryptedEntry bounds an encrypted entry.
	maxEncryptedEntry = entryCiphertextAt + maxPaddedEntry + securemem.TagBytes
)

// ErrDirectoryEntry is the error for any entry of the directory's log that is damaged or belongs
// to another cluster, group or generation.
var ErrDirectoryEntry = errors.New("entry of the directory's log cannot be opened")

// directoryCiphers caches the cipher of the directory's log for each epoch used so far.
type directoryCiphers map[cloakroom.Epoch]*securemem.AEAD

// SealDirectory encrypts an entry of the directory's log for one generation of a group, under the
// active epoch, and appends the result to dst.
func (k *Keyring) SealDirectory(dst []byte, group, generation uint32, entry []byte) ([]byte, error) {
	if len(entry) > cloakroom.MaxEntryBytes {
		return dst, fmt.Errorf("encrypt directory entry: %w", cloakroom.ErrTooLarge)
	}
	epoch := cloakroom.Epoch(k.ring.Load().active(dataKey).number)
	aead, err := k.directoryCipher(epoch)
	if err != nil {
		return dst, fmt.Errorf("encrypt directory entry: %w", err)
	}
	defer runtime.KeepAlive(aead) // see evictEpoch
	start := len(dst)
	padded := paddedLength(len(entry))
	dst = slices.Grow(dst, entryCiphertextAt+padded+securemem.TagBytes)
	dst = append(dst, entryFormat)
	dst = binary.BigEndian.AppendUint16(dst, uint16(epoch))
	nonce := dst[len(dst) : len(dst)+securemem.NonceXBytes]
	if _, err := io.ReadFull(k.cfg.Rand, nonce); err != nil {
		return dst[:start], fmt.Errorf("make nonce: %w", err)
	}
	dst = dst[:start+entryCiphertextAt]
	plain := dst[len(dst) : len(dst)+padded]
	clear(plain)
	binary.BigEndian.PutUint32(plain, uint32(len(entry)))
	copy(plain[entryLengthBytes:], entry)
	ad := k.entryAD(dst[start:start+entryHeaderBytes], group, generation)
	return aead.Seal(dst, nonce, plain, ad), nil
}

// OpenDirectory decrypts an entry of this group and generation and appends it to dst. It returns
// [ErrUnknownKey] if the keyring lacks the entry's epoch, and [ErrDirectoryEntry] for a bad entry.
func (k *Keyring) OpenDirectory(dst []byte, group, generation uint32, encrypted []byte) ([]byte, error) {
	padded := len(encrypted) - entryCiphertextAt - securemem.TagBytes
	validLength := padded >= entryPadding && padded%entryPadding == 0 && len(encrypted) <= maxEncryptedEntry
	if !validLength || encrypted[0] != entryFormat {
		return dst, ErrDirectoryEntry
	}
	aead, err := k.directoryCipher(cloakroom.Epoch(binary.BigEndian.Uint16(encrypted[1:])))
	if err != nil {
		return dst, fmt.Errorf("open directory entry: %w", err)
	}
	defer runtime.KeepAlive(aead) // see evictEpoch
	start := len(dst)
	nonce := encrypted[entryHeaderBytes:entryCiphertextAt]
	ad := k.entryAD(encrypted[:entryHeaderBytes], group, generation)
	plain, err := aead.Open(slices.Grow(dst, padded), nonce, encrypted[entryCiphertextAt:], ad)
	if err != nil {
		return dst, ErrDirectoryEntry
	}
	n := int(binary.BigEndian.Uint32(plain[start:]))
	if n > cloakroom.MaxEntryBytes || paddedLength(n) != padded {
		return dst, ErrDirectoryEntry
	}
	copy(plain[start:], plain[start+entryLengthBytes:start+entryLengthBytes+n])
	return plain[:start+n], nil
}

// paddedLength returns the length of the plaintext that holds an entry of n bytes.
func paddedLength(n int) int {
	return (entryLengthBytes + n + entryPadding - 1) / entryPadding * entryPadding
}

// entryAD returns the additional data that binds an entry to its header, cluster, group and generation.
func (k *Keyring) entryAD(header []byte, group, generation uint32) []byte {
	const label = infoPrefix + entryPurpose + "\x00"
	ad := make([]byte, 0, len(label)+len(header)+len(k.cfg.Cluster)+4+4)
	ad = append(ad, label...)
	ad = append(ad, header...)
	ad = append(ad, k.cfg.Cluster[:]...)
	ad = binary.BigEndian.AppendUint32(ad, group)
	return binary.BigEndian.AppendUint32(ad, generation)
}

// directoryCipher returns the directory's cipher for an epoch, and derives it on first use.
func (k *Keyring) directoryCipher(e cloakroom.Epoch) (*securemem.AEAD, error) {
	if a := (*k.entries.Load())[e]; a != nil {
		return a, nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed {
		return nil, ErrClosed
	}
	old := *k.entries.Load()
	if a := old[e]; a != nil {
		return a, nil
	}
	parent := k.ring.Load().find(dataKey, uint32(e))
	if parent == nil {
		return nil, fmt.Errorf("epoch %d: %w", e, k.ring.Load().missing(e))
	}
	defer collector.Soon()
	var aead *securemem.AEAD
	err := k.derive(parent.secret, entryPurpose, nil, func(key []byte) (err error) {
		aead, err = k.cfg.Memory.NewXAEAD(key)
		return err
	})
	if err != nil {
		return nil, err
	}
	next := make(directoryCiphers, len(old)+1)
	maps.Copy(next, old)
	next[e] = aead
	k.entries.Store(&next)
	return aead, nil
}

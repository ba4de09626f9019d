package keyring

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"cloakroom/securemem"
)

// The blob of a keyring is the plaintext of its file, from "ckrg" on. docs/reference/storage-format.md#the-keyring
// has the table of its bytes.
//
// There is one index key, number 0. Every other purpose has at least one key, numbered from 1. An
// epoch, up to 65535, is a data key and a snapshot identity with the same number; neither exists
// without the other. A keyring of 30 epochs has 2,988 bytes. The blob has no checksum: it is stored
// encrypted and authenticated, and a node that receives one compares its hash with the directory's.
//
// Only format 2 has cluster keys and compromised keys. A cluster key has the number of the epoch that came with it.
const (
	blobMagic       = "ckrg"
	blobFormat      = 1
	blobReplaced    = 2
	blobHeaderBytes = 63
	blobEntryBytes  = 1 + 4 + 8 + keyBytes
	maxBlobEntries  = (securemem.MaxSecret - blobHeaderBytes) / blobEntryBytes
)

// ErrBlob is returned by [Decode] for bytes that are not a keyring blob of this cluster.
var ErrBlob = errors.New("not a keyring blob of this cluster, or damaged")

// Encode returns the blob of the current version. The caller destroys it.
func (k *Keyring) Encode() (*securemem.Secret, error) {
	k.mu.Lock() // keeps Close from wiping the keys
	defer k.mu.Unlock()
	if k.closed {
		return nil, fmt.Errorf("encode keyring: %w", ErrClosed)
	}
	return k.ring.Load().encode(k.cfg)
}

func (r *ring) encode(cfg Config) (*securemem.Secret, error) {
	if len(r.entries) > maxBlobEntries {
		return nil, fmt.Errorf("encode keyring: %d keys: want at most %d", len(r.entries), maxBlobEntries)
	}
	blob, err := cfg.Memory.NewSecret(blobHeaderBytes + len(r.entries)*blobEntryBytes)
	if err != nil {
		return nil, fmt.Errorf("encode keyring: %w", err)
	}
	format := byte(blobFormat)
	if r.replaced() {
		format = blobReplaced
	}
	blob.Use(func(b []byte) {
		b = append(b[:0], blobMagic...)
		b = append(b, format)
		b = binary.BigEndian.AppendUint64(b, r.version)
		b = append(b, r.prevHash[:]...)
		b = append(b, cfg.Cluster[:]...)
		b = binary.BigEndian.AppendUint16(b, uint16(len(r.entries)))
		for _, e := range r.entries {
			b = append(b, byte(e.purpose))
			b = binary.BigEndian.AppendUint32(b, e.number)
			b = binary.BigEndian.AppendUint64(b, uint64(e.created))
			e.secret.Use(func(key []byte) { b = append(b, key...) })
		}
	})
	return blob, nil
}

// Decode builds a keyring from the output of [Keyring.Encode]. blob is in guarded memory, and the
// caller still owns it. Before using the keyring, the caller compares its Version and Hash with those
// that the directory has committed. Decode returns [ErrBlob] unless blob has exactly the right form.
func Decode(cfg Config, blob []byte) (*Keyring, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("decode keyring: %w", err)
	}
	var r *ring
	securemem.Do(func() { r, err = decodeRing(cfg, blob) })
	if err != nil {
		return nil, fmt.Errorf("decode keyring: %w", err)
	}
	return newKeyring(cfg, r)
}

// decodeSibling decodes a blob that may differ from old only in its epochs. The result shares the equal entries with
// old, and has no hash until [ring.finish].
func (k *Keyring) decodeSibling(old *ring, blob []byte) (r *ring, err error) {
	securemem.Do(func() { r, err = decodeRing(k.cfg, blob) })
	if err != nil {
		return nil, err
	}
	for i, e := range r.entries {
		if own := old.find(e.purpose, e.number); e.equal(own) {
			e.secret.Destroy()
			r.entries[i] = own
		}
	}
	permanent := func(of *ring) []*entry { return slices.DeleteFunc(slices.Clone(of.entries), (*entry).ofEpoch) }
	if !slices.Equal(permanent(r), permanent(old)) {
		r.destroyExcept(old)
		return nil, errOtherKeys
	}
	return r, nil
}

// decodeRing checks a blob and copies its keys into guarded memory. The offsets follow the order in which [ring.encode]
// writes.
func decodeRing(cfg Config, blob []byte) (*ring, error) {
	count, err := checkBlob(cfg, blob)
	if err != nil {
		return nil, err
	}
	r := &ring{version: binary.BigEndian.Uint64(blob[5:])}
	copy(r.prevHash[:], blob[13:])
	for rest := blob[blobHeaderBytes:]; len(rest) > 0; rest = rest[blobEntryBytes:] {
		s, err := cfg.Memory.NewSecret(keyBytes)
		if err != nil {
			r.destroy()
			return nil, err
		}
		s.Use(func(b []byte) { copy(b, rest[13:blobEntryBytes]) })
		r.entries = append(r.entries, &entry{
			purpose: purpose(rest[0]),
			number:  binary.BigEndian.Uint32(rest[1:]),
			created: int64(binary.BigEndian.Uint64(rest[5:])),
			secret:  s,
		})
	}
	if len(r.entries) != count {
		panic("keyring: checked blob has another number of keys")
	}
	return r, nil
}

// checkBlob checks the form of a whole blob before any key is taken from it,
// and returns the number of keys.
func checkBlob(cfg Config, blob []byte) (count int, err error) {
	if len(blob) < blobHeaderBytes || string(blob[:4]) != blobMagic {
		return 0, ErrBlob
	}
	format := blob[4]
	if format != blobFormat && format != blobReplaced {
		return 0, ErrBlob
	}
	if [16]byte(blob[45:61]) != cfg.Cluster {
		return 0, ErrBlob
	}
	version := binary.BigEndian.Uint64(blob[5:])
	hasPreviousHash := [32]byte(blob[13:45]) != [32]byte{}
	needsPreviousHash := version > 1
	if version == 0 || hasPreviousHash != needsPreviousHash {
		return 0, ErrBlob
	}
	count = int(binary.BigEndian.Uint16(blob[61:]))
	if count > maxBlobEntries || len(blob) != blobHeaderBytes+count*blobEntryBytes {
		return 0, ErrBlob
	}
	have := make(map[purpose]int)
	known := purposesOf(format)
	before := int64(-1)
	for rest := blob[blobHeaderBytes:]; len(rest) > 0; rest = rest[blobEntryBytes:] {
		p := purpose(rest[0])
		number := binary.BigEndian.Uint32(rest[1:])
		order := int64(p)<<32 | int64(number)
		if !slices.Contains(known, p) || order <= before || !validNumber(p, number) {
			return 0, ErrBlob
		}
		have[p]++
		before = order
	}
	for _, p := range known {
		if have[p] == 0 {
			return 0, ErrBlob
		}
	}
	if !sameEpochs(blob[blobHeaderBytes:], have) {
		return 0, ErrBlob
	}
	return count, nil
}

// sameEpochs reports whether the data keys and snapshot identities in the sorted entries have the
// same numbers.
func sameEpochs(entries []byte, have map[purpose]int) bool {
	n := have[dataKey]
	if have[snapshotKey] != n {
		return false
	}
	data := entries[have[indexKey]*blobEntryBytes:]
	snapshot := entries[len(entries)-n*blobEntryBytes:] // the last purpose
	for i := range n {
		at := i*blobEntryBytes + 1
		if [4]byte(data[at:]) != [4]byte(snapshot[at:]) {
			return false
		}
	}
	return true
}

// lastEpoch is the highest possible epoch: records have two bytes for it.
const lastEpoch = 1<<16 - 1

func validNumber(p purpose, number uint32) bool {
	switch p {
	case indexKey:
		return number == 0
	case dataKey: // sameEpochs applies this limit to snapshot identities
		return number >= 1 && number <= lastEpoch
	}
	return number >= 1
}

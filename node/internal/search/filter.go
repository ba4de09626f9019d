package search

import (
	"encoding/binary"
	"hash/maphash"
	"math/rand/v2"

	"cloakroom/internal/prefetch"
)

// filter is a Bloom filter of a segment's hashes, with 16 bits for each row. It rules out 199 of 200 absent values
// without decrypting a cell. It needs no encryption: it names no row, has its own seed, and looks the same whichever
// values are equal or missing.
type filter struct {
	words array
	seed  maphash.Seed
}

func (s *store) newFilter(rows int) (filter, error) {
	words, err := s.newArray(8, rows/4+1)
	return filter{words, maphash.MakeSeed()}, err
}

// toFilterKeys replaces at most [cellEntries] hashes by what a filter holds for them: the upper 32 bits, and 32 more
// that follow from those under the index's key. It ignores the lower bits of a hash, because a segment does not keep
// them for a merge. Without the secret bits, somebody could try all 2³² hashes on two filters, and see whether they
// share a value.
func (w *workspace) toFilterKeys(hashes []uint64) {
	blocks := w.cell[:len(hashes)*blockBytes]
	for i, hash := range hashes {
		binary.BigEndian.PutUint64(blocks[i*blockBytes:], entryOf(hash, 0))
		binary.BigEndian.PutUint64(blocks[i*blockBytes+8:], 1) // [workspace.Hash] has 0 here
	}
	w.index.cipher.EncryptAll(blocks, blocks)
	for i, hash := range hashes {
		hashes[i] = entryOf(hash, 0) | uint64(binary.BigEndian.Uint32(blocks[i*blockBytes:]))
	}
}

// locate returns the word of a key, and its five bits in that word.
func (f *filter) locate(key uint64) (word []byte, bits uint64) {
	h := maphash.Comparable(f.seed, key)
	return f.words.cell(int(h >> 32 * uint64(f.words.count) >> 32)), 1<<(h&63) | 1<<(h>>6&63) | 1<<(h>>12&63) | 1<<(h>>18&63) | 1<<(h>>24&63)
}

func (f *filter) mayHave(key uint64) bool {
	word, bits := f.locate(key)
	return binary.LittleEndian.Uint64(word)&bits == bits
}

// add adds at most [cellEntries] keys. For each that the filter has already, it adds a random one, so that the filter
// does not reveal equal values.
func (f *filter) add(keys []uint64) {
	var words [cellEntries][]byte
	var bits [cellEntries]uint64
	for i, key := range keys {
		words[i], bits[i] = f.locate(key)
		prefetch.Bytes(words[i])
	}
	for i := range keys {
		if binary.LittleEndian.Uint64(words[i])&bits[i] == bits[i] {
			words[i], bits[i] = f.locate(rand.Uint64())
		}
		binary.LittleEndian.PutUint64(words[i], binary.LittleEndian.Uint64(words[i])|bits[i])
	}
}

package search

import (
	"encoding/binary"
	"hash/maphash"
	"math/rand/v2"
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

// locate returns the word of a hash, and its five bits in that word.
func (f *filter) locate(hash uint64) (word []byte, bits uint64) {
	h := maphash.Comparable(f.seed, hash)
	return f.words.cell(int(h >> 32 * uint64(f.words.count) >> 32)), 1<<(h&63) | 1<<(h>>6&63) | 1<<(h>>12&63) | 1<<(h>>18&63) | 1<<(h>>24&63)
}

func (f *filter) mayHave(hash uint64) bool {
	word, bits := f.locate(hash)
	return binary.LittleEndian.Uint64(word)&bits == bits
}

// add adds a hash. If the filter has it already, add adds a random one, so that the filter does not reveal equal values.
func (f *filter) add(hash uint64) {
	if f.mayHave(hash) {
		hash = rand.Uint64()
	}
	word, bits := f.locate(hash)
	binary.LittleEndian.PutUint64(word, binary.LittleEndian.Uint64(word)|bits)
}

package importer

import (
	"bytes"
	"fmt"
	"hash/maphash"
	"math/bits"
)

const maxKeyBytes = 1024

// digest is the hash that represents a key in memory. Its 127 random bits make a collision too
// unlikely to matter. It is never zero.
type digest [2]uint64

// hasher makes digests that are valid in this process only.
type hasher [2]maphash.Seed

func newHasher() hasher { return hasher{maphash.MakeSeed(), maphash.MakeSeed()} }

func (h hasher) sum(key []byte) digest {
	return digest{maphash.Bytes(h[0], key), maphash.Bytes(h[1], key) | 1}
}

// checkKey returns the reason why a key cannot be stored in the map, or "".
func checkKey(key []byte) string {
	if len(key) > maxKeyBytes {
		return fmt.Sprintf("longer than %d bytes", maxKeyBytes)
	}
	if bytes.IndexFunc(key, func(r rune) bool { return r < ' ' }) >= 0 {
		return "holds a control character"
	}
	return ""
}

// digestSet is a hash table with linear probing. With a Go map in its place,
// finding repeated keys took more time than reading the file.
type digestSet struct {
	cells []digest // the length is a power of two; a zero digest marks an empty cell
	count int
}

// newDigestSet returns a set with capacity for about n digests. n is only an estimate, so it allocates
// at most 32 MiB up front.
func newDigestSet(n int) digestSet {
	return digestSet{cells: make([]digest, 1<<min(bits.Len(uint(n+n/3)), 21))}
}

func (s *digestSet) cell(d digest) *digest {
	for i := d[0]; ; i++ {
		if c := &s.cells[i&uint64(len(s.cells)-1)]; *c == d || c[1] == 0 {
			return c
		}
	}
}

func (s *digestSet) has(d digest) bool { return s.count > 0 && *s.cell(d) == d }

// add inserts d, and reports whether it was new.
func (s *digestSet) add(d digest) bool {
	if old := s.cells; s.count >= len(old)/4*3 {
		s.cells = make([]digest, max(2*len(old), 16))
		for _, d := range old {
			if d[1] != 0 {
				*s.cell(d) = d
			}
		}
	}
	c := s.cell(d)
	if *c == d {
		return false
	}
	*c = d
	s.count++
	return true
}

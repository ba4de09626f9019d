package state

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"
)

// sorter sorts the entries of a segment by token. It does a counting sort on the bits that follow the
// segment's common prefix. Tokens are random, so few entries tie on those bits and must be compared.
type sorter struct {
	entries []entry // the unsorted input
	sorted  []entry
	ends    []int // for each value of the sorting bits, where its entries end in sorted
}

// sort returns the entries in token order. Their tokens must agree in the first shared bits. The result
// is valid until the next call.
func (s *sorter) sort(shared uint8) []entry {
	n := len(s.entries)
	width := min(bits.Len(uint(n)), 32-int(shared))
	position := func(e *entry) uint32 {
		return binary.BigEndian.Uint32(e.token[0:4]) << shared >> (32 - width)
	}
	s.ends = append(s.ends[:0], make([]int, 1<<width+1)...)
	for i := range s.entries {
		s.ends[position(&s.entries[i])+1]++
	}
	for i := range 1 << width { // now ends[v] is where the entries with value v begin
		s.ends[i+1] += s.ends[i]
	}
	s.sorted = slices.Grow(s.sorted[:0], n)[:n]
	for i := range s.entries {
		to := &s.ends[position(&s.entries[i])]
		s.sorted[*to] = s.entries[i]
		*to++ // after the loop, ends[v] is where they end
	}
	begin := 0
	for _, end := range s.ends[:1<<width] {
		if end-begin > 1 {
			slices.SortFunc(s.sorted[begin:end], func(a, b entry) int { return bytes.Compare(a.token[:], b.token[:]) })
		}
		begin = end
	}
	return s.sorted
}

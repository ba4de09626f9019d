package securemem

import (
	"math/bits"
	"math/rand/v2"
)

// newCells returns the bookkeeping for a chunk of the given size with n free cells.
func newCells(n uint32, class uint16, bytes int) cells {
	used := make([]uint64, (n+63)/64)
	if rest := n % 64; rest != 0 {
		used[len(used)-1] = ^uint64(0) << rest
	}
	return cells{used: used, numFree: n, class: class, pages: uint8(bytes / pageBytes), at: -1}
}

// allocRandom allocates one of the free cells, each with the same probability. The generator is the
// runtime's ChaCha8, seeded by the system, so earlier positions do not reveal the next.
//
// It first tries a few random cells. That is as uniform as counting through the free ones, and
// takes 50 ns instead of 110.
func (s *cells) allocRandom() uint32 {
	const tries = 6
	for range tries {
		if cell := rand.Uint32N(uint32(64 * len(s.used))); !s.taken(cell) {
			s.used[cell/64] |= 1 << (cell % 64)
			s.numFree--
			return cell
		}
	}
	return s.allocNth(rand.IntN(int(s.numFree)))
}

// allocNth allocates the free cell that has skip free cells before it.
func (s *cells) allocNth(skip int) uint32 {
	for i, word := range s.used {
		free := bits.OnesCount64(^word)
		if skip >= free {
			skip -= free
			continue
		}
		word = ^word
		for range skip {
			word &= word - 1
		}
		bit := bits.TrailingZeros64(word)
		s.used[i] |= 1 << bit
		s.numFree--
		return uint32(i*64 + bit)
	}
	panic("securemem: free cells are miscounted")
}

func (s *cells) free(cell uint32) {
	s.used[cell/64] &^= 1 << (cell % 64)
	s.numFree++
}

func (s *cells) taken(cell uint32) bool {
	return int(cell/64) < len(s.used) && s.used[cell/64]&(1<<(cell%64)) != 0
}

// popcount counts the bits that are set.
func popcount(words []uint64) int {
	n := 0
	for _, word := range words {
		n += bits.OnesCount64(word)
	}
	return n
}

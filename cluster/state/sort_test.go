package state

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"
)

// A view writes any tokens in order: random ones, ones that differ only in their last bytes, and ones with a common prefix.
func TestSorterOrdersTokensEvenWithCommonPrefixes(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	r := rand.New(rand.NewPCG(seed, 1))
	var s sorter // used again, as WriteTo does
	for _, n := range []int{0, 1, 2, 12_288, 3, 700} {
		for _, alike := range []int{0, 3, 4, 15} {
			for _, shared := range []uint8{0, 5, 16} {
				s.entries = s.entries[:0]
				for range n {
					token := randomToken(r)
					copy(token[:max(alike, int(shared+7)/8)], make([]byte, 16))
					s.entries = append(s.entries, entry{token: token})
				}
				want := slices.Clone(s.entries)
				byToken := func(a, b entry) int { return bytes.Compare(a.token[:], b.token[:]) }
				slices.SortFunc(want, byToken)
				got := s.sort(shared)
				if !slices.EqualFunc(got, want, func(a, b entry) bool { return a.token == b.token }) {
					t.Fatalf("%d tokens with %d bytes alike, %d bits shared: out of order", n, alike, shared)
				}
			}
		}
	}
}

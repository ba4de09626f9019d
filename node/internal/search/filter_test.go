package search

import (
	"hash/maphash"
	"math/bits"
	"testing"
)

const filterRows = 16000

// filled returns a filter with the hash of each row, and the number of its bits that are set.
func filled(hashOf func(row uint64) uint64) (f filter, set int) {
	const words = filterRows / 4
	f = filter{array{size: 8, perPage: words, count: words, pages: [][]byte{make([]byte, 8*words)}}, maphash.MakeSeed()}
	for row := range uint64(filterRows) {
		f.add([]uint64{hashOf(row)})
	}
	for _, b := range f.words.pages[0] {
		set += bits.OnesCount8(b)
	}
	return f, set
}

func TestAFilterHasNoFalseNegativesAndFewFalsePositives(t *testing.T) {
	f, _ := filled(func(row uint64) uint64 { return row })
	others := 0
	for row := range uint64(filterRows) {
		if !f.mayHave(row) {
			t.Fatalf("hash %d is missing", row)
		}
		if f.mayHave(filterRows + row) {
			others++
		}
	}
	if others > filterRows/50 {
		t.Errorf("%d of %d absent hashes pass", others, filterRows)
	}
}

func TestAFilterSetsAboutAsManyBitsForEqualValuesAsForDistinctOnes(t *testing.T) {
	_, different := filled(func(row uint64) uint64 { return row })
	f, equal := filled(func(uint64) uint64 { return 7 })
	if !f.mayHave(7) || equal < different*95/100 || equal > different*105/100 {
		t.Errorf("%d bits for equal values, and %d for different ones", equal, different)
	}
}

func TestAFilterKeyCannotBeGuessedFromItsHash(t *testing.T) {
	keysOf := func(hashes ...uint64) []uint64 {
		r := newRig(t, 0)
		w, err := r.newWorkspace(t.Context(), r.cfg.Memory.Pool().Get, r.fields, 0)
		r.must(err)
		defer w.Close()
		w.toFilterKeys(hashes)
		return hashes
	}
	keys, others := keysOf(7<<32|1, 7<<32|2), keysOf(7<<32|1)
	if keys[0] != keys[1] || keys[0]>>32 != 7 {
		t.Errorf("got keys %x, want equal ones that begin with their hash", keys)
	}
	if keys[0] == others[0] {
		t.Error("another index has the same key")
	}
}

package schema

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestRepeatedHashesAreFoundInAsManyPassesAsTheMemoryDemands(t *testing.T) {
	const count = 20_000
	random := rand.New(rand.NewPCG(1, 2))
	hashes := make([]uint64, count)
	for i := range hashes {
		hashes[i] = random.Uint64()
	}
	hashes[0], hashes[1] = 0, 1<<64-1
	want := slices.Sorted(slices.Values(hashes[:300]))
	hashes = slices.Concat(hashes[:100], hashes, hashes[:300])

	all := len(hashes) * bytesPerHash
	for spare, wantPasses := range map[int]int{all: 1, all * 2 / 3: 2, all * 2 / 7: 4, 0: hashParts} {
		passes := 0
		got, err := repeatedHashes(func() int { return spare }, func(add func(uint64)) error {
			passes++
			for _, hash := range hashes {
				add(hash)
			}
			return nil
		})
		if err != nil || !slices.Equal(got, want) || passes != wantPasses {
			t.Errorf("with %d bytes: got %d hashes in %d passes, and %v; want %d in %d", spare, len(got), passes, err, len(want), wantPasses)
		}
	}

	failure := errors.New("a shard does not answer")
	if _, err := repeatedHashes(nil, func(func(uint64)) error { return failure }); !errors.Is(err, failure) {
		t.Errorf("got %v, want the error of the scan", err)
	}
}

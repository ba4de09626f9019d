package hashset

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
)

func hash(n uint64) uint64 { return rand.NewPCG(n, n).Uint64() }

func TestASetAgreesWithAMap(t *testing.T) {
	crowded := func(n uint64) uint64 { return n % 300 * 0xffff_0000 } // one bucket, and zero
	for _, hash := range []func(uint64) uint64{hash, crowded} {
		s, want, random := new(Set), map[uint64]bool{}, rand.New(rand.NewPCG(1, 2))
		for range 50_000 {
			h := hash(random.Uint64N(30_000))
			if s.Prefetch([]uint64{h}); s.Has(h) != want[h] || s.Len() != len(want) {
				t.Fatalf("got %v and %d members, want %v and %d", s.Has(h), s.Len(), want[h], len(want))
			}
			s.Add(h)
			want[h] = true
		}
	}
}

func TestABoundedSetForgetsOnlyWhenATableIsFull(t *testing.T) {
	const slots = 512
	s := Set{MaxBytes: tables * slots * 8}
	for h := uint64(1); h <= 3*slots; h++ { // all in the first table
		before := s.Has(h)
		s.Add(h)
		if before || !s.Has(h) || s.Has(1) != (h <= slots/4*3) || s.Len() > slots/4*3 || len(*s.tables[0].Load())*bucketSlots > slots {
			t.Fatalf("wrong at hash %d", h)
		}
	}
}

func TestReadersMissNoMemberWhileTheSetGrows(t *testing.T) {
	const members = 50_000
	var s Set
	var added atomic.Uint64
	var reader sync.WaitGroup
	reader.Go(func() {
		for n := uint64(0); n < members; n = added.Load() {
			if n > 0 && !s.Has(hash(rand.Uint64N(n))) || s.Has(hash(members+n)) {
				t.Errorf("wrong answer with %d members", n)
				return
			}
		}
	})
	for n := range uint64(members) {
		s.Add(hash(n))
		added.Add(1)
	}
	reader.Wait()
}

// BenchmarkHas100 looks up a page among a million members.
func BenchmarkHas100(b *testing.B) {
	s, all := new(Set), make([]uint64, 1_000_000)
	for i := range all {
		all[i] = rand.Uint64()
		s.Add(all[i])
	}
	for name, ahead := range map[string]int{"plain": 0, "prefetched": 100} {
		b.Run(name, func(b *testing.B) {
			for at := 0; b.Loop(); at = (at + 100) % len(all) {
				s.Prefetch(all[at : at+ahead])
				for _, h := range all[at : at+100] {
					s.Has(h)
				}
			}
		})
	}
}

package state

import (
	"testing"

	"golang.org/x/sys/unix"

	"cloakroom/cluster/command"
)

// The index passes through every load factor, so look-ups meet false tag matches and second buckets.
func TestABatchReadAgreesWithSingleLookups(t *testing.T) {
	m, r := newMachine(t), seeded(t)
	for range 20 {
		tokens := fill(t, m, 500, r)
		for range 500 {
			tokens = append(tokens, randomToken(r))
		}
		var got command.Records
		m.Read(tokens, &got)
		for i := range tokens {
			k, want := newKey(&tokens[i]), ""
			if stored, _, ok := m.find(&k); ok {
				want = m.heads.table[stored[0]] + string(stored[1:])
			}
			if string(got.At(i)) != want {
				t.Fatalf("token %d: the look-ups disagree", i)
			}
		}
	}
}

// Computing a bucket's address must not read its page, or a look-up would stall before it can prefetch. Here a read would fault.
func TestFindingABucketDoesNotTouchItsPage(t *testing.T) {
	mem, err := unix.Mmap(-1, 0, pageBytes, unix.PROT_NONE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Munmap(mem)
	s := segment{pages: []*page{(*page)(mem)}}
	if s.bucket(1) != (*bucket)(mem[bucketBytes:]) {
		t.Error("the bucket is at the wrong address")
	}
}

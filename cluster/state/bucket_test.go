package state

import (
	"testing"

	"cloakroom"
	"cloakroom/securemem"
)

// The word-at-a-time tag search finds the same tags as a plain loop.
func TestMatchFindsEveryTag(t *testing.T) {
	r := seeded(t)
	for range 20_000 {
		var b bucket
		for i := range bucketEntries {
			b[i] = byte(r.Uint32()) >> r.IntN(8)
		}
		tag := b.tag(r.IntN(bucketEntries))
		if r.IntN(4) == 0 {
			tag = byte(r.Uint32())
		}
		want := uint32(0)
		for i := range bucketEntries {
			if b.tag(i) == tag {
				want |= 1 << i
			}
		}
		if got := b.match(tag); got != want {
			t.Fatalf("match(%#x) in %x = %012b, want %012b", tag, b[:bucketEntries], got, want)
		}
	}
}

func TestBucketFlagsAndTheOverflowCountDoNotOverwriteEachOther(t *testing.T) {
	r := seeded(t)
	var b bucket
	var want [bucketEntries]flags
	overflows := uint32(0)
	for range 10_000 {
		i := r.IntN(bucketEntries)
		want[i] = flags(r.IntN(4))
		b.set(i, byte(i), securemem.Ref(i+1), want[i])
		if r.IntN(2) == 0 && overflows > 0 {
			b.removeOverflow()
			overflows--
		} else if overflows < maxOverflows-1 {
			b.addOverflow()
			overflows++
		}
		for j := range want {
			if got := b.flags(j); got != want[j] {
				t.Fatalf("mark %d = %b, want %b", j, got, want[j])
			}
		}
		if got := b.overflows(); got != overflows {
			t.Fatalf("strays = %d, want %d", got, overflows)
		}
	}
}

// A saturated counter has lost the true count. It must never be decremented, or entries in their second bucket would be lost.
func TestASaturatedOverflowCountIsNeverDecremented(t *testing.T) {
	var b bucket
	for range 300 {
		b.addOverflow()
	}
	for range 300 {
		b.removeOverflow()
	}
	if b.overflows() != maxOverflows {
		t.Errorf("strays = %d, want %d", b.overflows(), maxOverflows)
	}
}

func TestCellsRoundTripTheirTokenAndRecord(t *testing.T) {
	slab := newSlab(t, 0)
	r := seeded(t)
	lengths := []int{1, 11, 69, 496, 497, 498, 499, 500, 1000, 65_000, 68_000}
	for range 2000 {
		lengths = append(lengths, 1+r.IntN(3000))
	}
	for _, n := range lengths {
		token, record := randomToken(r), make([]byte, n)
		for i := range record {
			record[i] = byte(r.Uint32())
		}
		ref, cell, err := slab.Alloc(cellHead + n)
		if err != nil {
			t.Fatal(err)
		}
		m := fillCell(cell, &token, record)
		cell = slab.Bytes(ref)
		if got := cellRecord(cell, m); string(got) != string(record) {
			t.Fatalf("a record of %d bytes comes back with %d", n, len(got))
		}
		if !cellHolds(cell, &token) || cellToken(cell, tag(&token)) != token {
			t.Fatal("a cell does not know its token")
		}
		for i := range cellHead {
			other := token
			other[i] ^= 1
			if cellHolds(cell, &other) {
				t.Fatalf("a cell takes a token for its own that differs in byte %d", i)
			}
		}
		if n <= 497 && m&padded != 0 {
			t.Errorf("a record of %d bytes is padded: its size class wastes memory", n)
		}
		slab.Free(ref)
	}
}

func TestARecordRoundTripsAtBoundaryPaddingLengths(t *testing.T) {
	for _, pad := range []int{0, 1, 2, 3, 253, 254, 255, 256, 257, 9000} {
		token, record := cloakroom.RecordToken{1}, []byte("record")
		cell := make([]byte, cellHead+len(record)+pad)
		m := fillCell(cell, &token, record)
		if got := string(cellRecord(cell, m)); got != string(record) {
			t.Errorf("padding %d: record = %q, want %q", pad, got, record)
		}
	}
}

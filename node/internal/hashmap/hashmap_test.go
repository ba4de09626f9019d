package hashmap

import (
	"maps"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
)

func hash(n uint64) uint64 { return rand.NewPCG(n, n).Uint64() }

func (m *Map) tableBytes() (n int) {
	for i := range m.tables {
		if t := m.tables[i].Load(); t != nil {
			n += len(*t) * bucketBytes
		}
	}
	return n
}

func TestAMapAgreesWithGosMap(t *testing.T) {
	first := func(n uint64) uint64 { return n % 300 * 2 }         // all keys in one bucket, including hash 0
	last := func(n uint64) uint64 { return ^uint64(0) - n%300*2 } // keys in the last bucket, which overflows into the first
	for _, hash := range []func(uint64) uint64{hash, first, last} {
		m, want, random := new(Map), map[uint64]byte{}, rand.New(rand.NewPCG(1, 2))
		for round := range 50_000 {
			key, value := hash(random.Uint64N(30_000)), byte(random.Uint64())
			wanted, there := want[key]
			m.Prefetch([]uint64{key})
			got, found := m.Get(key)
			old, had := m.Swap(key, value)
			if want[key] = value; got != wanted || found != there || old != wanted || had != there || m.Len() != len(want) {
				t.Fatalf("got %d, %t and %d entries, want %d, %t and %d", got, found, m.Len(), wanted, there, len(want))
			}
			if round%1000 == 0 {
				maps.DeleteFunc(want, func(_ uint64, v byte) bool { return v <= value })
				for i := range Tables {
					m.DeleteFunc(i, func(v byte) bool { return v <= value })
				}
				if m.Bytes() != m.tableBytes() {
					t.Fatalf("the map counts %d bytes, and has %d", m.Bytes(), m.tableBytes())
				}
			}
		}
	}
}

func TestMemoryStaysProportionalToTheNumberOfEntries(t *testing.T) {
	var m Map
	for n := uint64(1); n <= 300_000; n++ {
		if m.Swap(hash(n), byte(n)); n%20_000 == 0 && m.tableBytes() > 14*int(n) {
			t.Fatalf("%d entries take %d bytes", n, m.tableBytes())
		}
	}
	for i := range Tables {
		m.DeleteFunc(i, func(v byte) bool { return v > 25 })
	}
	if m.tableBytes() > 18*m.Len() {
		t.Errorf("%d remaining entries take %d bytes", m.Len(), m.tableBytes())
	}
}

func TestAFullMapReplacesOldEntries(t *testing.T) {
	for _, bound := range []int{1, 256 << 10} {
		m, kept := Map{MaxBytes: bound}, 0
		for n := range uint64(200_000) {
			m.Swap(hash(n), byte(n))
			if got, found := m.Get(hash(n)); !found || got != byte(n) {
				t.Fatalf("the newest entry %d is missing", n)
			}
		}
		for n := range uint64(200_000) {
			if got, found := m.Get(hash(n)); found && got == byte(n) {
				kept++
			}
		}
		if m.tableBytes() > max(bound, 16<<10) || kept != m.Len() || kept < bound/10 {
			t.Errorf("bound %d: found %d of %d entries in %d bytes", bound, kept, m.Len(), m.tableBytes())
		}
	}
}

func TestReadersMissNoEntryWhileTheMapGrows(t *testing.T) {
	const entries = 50_000
	var m Map
	var added atomic.Uint64
	var reader sync.WaitGroup
	has := func(n uint64) bool { _, found := m.Get(hash(n)); return found }
	reader.Go(func() {
		for n := uint64(0); n < entries; n = added.Load() {
			if n > 0 && !has(rand.Uint64N(n)) || has(entries+n) {
				t.Errorf("wrong answer with %d entries", n)
				return
			}
		}
	})
	for n := range uint64(entries) {
		m.Swap(hash(n), 0)
		added.Add(1)
	}
	reader.Wait()
}

func TestALowerBoundFreesMemoryAndKeepsAsManyEntriesAsFit(t *testing.T) {
	const entries = 200_000
	var m Map
	var mu sync.Mutex
	for n := range uint64(entries) {
		m.Swap(hash(n), byte(n))
	}
	for _, bound := range []int{8 << 20, 1 << 20, 7 << 17, MinBytes} {
		m.SetMaxBytes(bound, &mu)
		kept := 0
		for n := range uint64(entries) {
			value, found := m.Get(hash(n))
			if found && value != byte(n) {
				t.Fatalf("entry %d has the value %d", n, value)
			}
			if found {
				kept++
			}
		}
		if m.Bytes() > bound || m.Bytes() != m.tableBytes() || kept != m.Len() || kept < min(entries, bound/11) {
			t.Errorf("with a bound of %d: found %d of %d entries, in %d bytes", bound, kept, m.Len(), m.Bytes())
		}
	}
	m.SetMaxBytes(8<<20, &mu)
	for n := range uint64(entries) {
		m.Swap(hash(n), 0)
	}
	if m.Len() != entries {
		t.Errorf("after the bound has risen: got %d entries, want %d", m.Len(), entries)
	}
}

// Package hashmap maps 64-bit hashes to one byte each. Requests read it without a lock.
//
// The keys must be keyed hashes already, so that nobody can choose where they land. Keys that
// differ only in their lowest bit are the same key. An entry takes 10 to 18 bytes. The map has
// 256 tables that grow one at a time, so no call has to move all entries.
package hashmap

import (
	"math"
	"sync"
	"sync/atomic"

	"cloakroom/internal/prefetch"
)

// Tables is the number of a map's tables. The top byte of a key chooses one.
const Tables = 256

const (
	bucketSlots = 8 // one cache line
	bucketBytes = 8 * bucketSlots
)

// MinBytes is the memory that a map may take however low its bound is.
const MinBytes = Tables * bucketBytes

// Map is a map from hashes to bytes. The zero Map is empty. Get, Prefetch and Bytes are safe for
// concurrent use with any method. The caller must serialize the other methods.
type Map struct {
	// MaxBytes bounds the memory of the tables; 0 means no bound. In a full map, a new entry
	// replaces an old one. Once the map is in use, change it with SetMaxBytes.
	MaxBytes int

	tables [Tables]atomic.Pointer[table]
	used   [Tables]int
	bytes  atomic.Int64 // of all tables
}

// A table's buckets fill from the front, and overflow into the next. A slot holds the low
// seven bytes of a key above the value, or 0 if it is free.
type (
	table  []bucket
	bucket [bucketSlots]uint64
)

func slotOf(key uint64) uint64 { return key<<8 | 0x100 }

// Len returns the number of entries.
func (m *Map) Len() (n int) {
	for _, used := range &m.used {
		n += used
	}
	return n
}

// Bytes returns the memory of the tables.
func (m *Map) Bytes() int { return int(m.bytes.Load()) }

// SetMaxBytes changes the bound, and drops the entries that no longer fit. mu is the lock with which the caller
// serializes changes. SetMaxBytes takes it for one table at a time, so that no other change waits long.
func (m *Map) SetMaxBytes(maxBytes int, mu sync.Locker) {
	mu.Lock()
	lowered := m.MaxBytes == 0 || maxBytes < m.MaxBytes
	m.MaxBytes = maxBytes
	mu.Unlock()
	if !lowered {
		return
	}
	for i := range Tables {
		mu.Lock()
		m.shrink(i)
		mu.Unlock()
	}
}

// maxBuckets returns the size of a table at the bound.
func (m *Map) maxBuckets() int {
	if m.MaxBytes <= 0 {
		return math.MaxInt
	}
	return max(m.MaxBytes/MinBytes, 1)
}

// capacity returns how many entries a table of that size takes.
func capacity(buckets int) int { return (buckets*bucketSlots*4 + 4) / 5 }

// shrink brings table i within the bound. It drops entries at even distances, because the rest of a table whose end
// was cut off would crowd into the front of the new one.
func (m *Map) shrink(i int) {
	t := m.tables[i].Load()
	buckets := m.maxBuckets()
	if t == nil || len(*t) <= buckets {
		return
	}
	all := m.used[i]
	keep := min(all, capacity(buckets))
	credit := 0
	m.rebuild(i, buckets, func(byte) bool {
		credit += keep
		if credit < all {
			return true
		}
		credit -= all
		return false
	})
}

// Prefetch prepares calls of Get or Swap for these keys, so that their cache misses overlap.
func (m *Map) Prefetch(keys []uint64) {
	for _, key := range keys {
		if t := m.tables[key>>56].Load(); t != nil {
			prefetch.Line(&(*t)[t.home(key<<8)])
		}
	}
}

// Get returns the value of a key.
func (m *Map) Get(key uint64) (value byte, found bool) {
	t := m.tables[key>>56].Load()
	if t == nil {
		return 0, false
	}
	want := slotOf(key)
	for at := t.home(want); ; at = t.next(at) {
		b := &(*t)[at]
		diff := func(i int) uint64 { return atomic.LoadUint64(&b[i]) ^ want }
		// One branch for all slots, because the processor cannot predict which of them has the key.
		if least := min(diff(0), diff(1), diff(2), diff(3), diff(4), diff(5), diff(6), diff(7)); least < 0x100 {
			return byte(least), true
		}
		if atomic.LoadUint64(&b[bucketSlots-1]) == 0 {
			return 0, false
		}
	}
}

// Swap sets the value of a key, and returns the value that it had.
func (m *Map) Swap(key uint64, value byte) (old byte, found bool) {
	i, entry := int(key>>56), slotOf(key)|uint64(value)
	t, full := m.grow(i)
	slot := t.find(entry)
	old, found = byte(*slot), *slot != 0
	if !found && full {
		// The key chooses which entry it replaces. No slot becomes free, so look-ups still find the others.
		home := &(*t)[t.home(entry)]
		for at := int(key >> 1 % bucketSlots); at >= 0 && *slot == 0; at-- {
			slot = &home[at]
		}
	}
	if *slot == 0 {
		m.used[i]++
	}
	atomic.StoreUint64(slot, entry)
	return old, found
}

// grow returns table i, enlarged if it needs space for another entry. full reports that the table
// needs space but has reached its bound.
func (m *Map) grow(i int) (t *table, full bool) {
	buckets := 0
	if t = m.tables[i].Load(); t != nil {
		buckets = len(*t)
	}
	if m.used[i] < capacity(buckets) {
		return t, false
	}
	// Tables fill evenly. Each grows by a factor of its own, so they do not all grow at once.
	larger := min(buckets+buckets/4+buckets*i/(2*Tables)+1, m.maxBuckets())
	if larger <= buckets {
		return t, true
	}
	return m.rebuild(i, larger, func(byte) bool { return false }), false
}

// DeleteFunc deletes the entries of table i for whose value del returns true, and frees their memory.
func (m *Map) DeleteFunc(i int, del func(value byte) bool) {
	t, kept := m.tables[i].Load(), 0
	if t == nil {
		return
	}
	for b := range *t {
		for _, entry := range &(*t)[b] {
			if entry != 0 && !del(byte(entry)) {
				kept++
			}
		}
	}
	switch {
	case kept == 0:
		m.tables[i].Store(nil)
		m.bytes.Add(-int64(len(*t)) * bucketBytes)
		m.used[i] = 0
	case kept < m.used[i]:
		m.rebuild(i, min(len(*t), 2*kept/bucketSlots+1), del)
	}
}

// rebuild replaces table i by a copy of another size. Readers may still be using the former one.
func (m *Map) rebuild(i, buckets int, del func(value byte) bool) *table {
	t := make(table, buckets)
	clear(t) // touch the pages by writing: a fresh page that is read first faults again on the first write
	m.used[i] = 0
	m.bytes.Add(int64(buckets) * bucketBytes)
	if old := m.tables[i].Load(); old != nil {
		m.bytes.Add(-int64(len(*old)) * bucketBytes)
		for b := range *old {
			for _, entry := range &(*old)[b] {
				if entry != 0 && !del(byte(entry)) {
					*t.find(entry) = entry
					m.used[i]++
				}
			}
		}
	}
	m.tables[i].Store(&t)
	return &t
}

// home scales the top half of a slot to the table, whose size need not be a power of two.
func (t table) home(entry uint64) int { return int(entry >> 32 * uint64(len(t)) >> 32) }

func (t table) next(at int) int {
	at++
	if at < len(t) {
		return at
	}
	return 0
}

// find returns the slot that has the key of entry, or the free slot where it would go.
func (t table) find(entry uint64) *uint64 {
	for at := t.home(entry); ; at = t.next(at) {
		// The loop has no early exit, because the processor could not predict it.
		b, first := &t[at], bucketSlots
		for i := bucketSlots - 1; i >= 0; i-- {
			if min(b[i]^entry, b[i]) < 0x100 {
				first = i
			}
		}
		if first < bucketSlots {
			return &b[first]
		}
	}
}

// Package hashset is a set of 64-bit hashes that requests consult without a lock.
//
// The members must be keyed hashes already, so that nobody can choose where they land. The set
// has 256 tables that grow one at a time. So no call has to move all members.
package hashset

import (
	"sync/atomic"

	"cloakroom/internal/prefetch"
)

const (
	tables      = 256 // the top byte of a hash chooses one
	bucketSlots = 8   // one cache line
)

// Set is a set of hashes. The zero Set is empty. Has and Prefetch may be called from anywhere,
// also during an Add. Calls of Add and Len need the caller's lock.
type Set struct {
	// MaxBytes bounds the memory of the tables; 0 means no bound. A table that may not grow
	// forgets its members when it is three quarters full.
	MaxBytes int

	hasZero atomic.Bool // in a table, 0 is a free slot
	tables  [tables]atomic.Pointer[table]
	used    [tables]int32
	size    int
}

// table has a power of two of buckets. A bucket fills from the front, and overflows into the next.
type table [][bucketSlots]uint64

// Len returns the number of members.
func (s *Set) Len() int { return s.size }

// Prefetch prepares calls of Has or Add for these hashes, so that their cache misses overlap.
func (s *Set) Prefetch(hashes []uint64) {
	for _, h := range hashes {
		if t := s.tables[h>>56].Load(); t != nil {
			prefetch.Line(t.bucket(h))
		}
	}
}

// Has reports whether h is a member.
func (s *Set) Has(h uint64) bool {
	if h == 0 {
		return s.hasZero.Load()
	}
	t := s.tables[h>>56].Load()
	if t == nil {
		return false
	}
	for at := h; ; at++ {
		b := t.bucket(at)
		differs := func(i int) uint64 { return atomic.LoadUint64(&b[i]) ^ h }
		// One branch for all slots, because the processor cannot predict which of them has h.
		if min(differs(0), differs(1), differs(2), differs(3), differs(4), differs(5), differs(6), differs(7)) == 0 {
			return true
		}
		if atomic.LoadUint64(&b[bucketSlots-1]) == 0 {
			return false
		}
	}
}

// Add makes h a member.
func (s *Set) Add(h uint64) {
	if h == 0 {
		if !s.hasZero.Swap(true) {
			s.size++
		}
		return
	}
	if slot := s.withRoom(int(h >> 56)).slot(h); *slot == 0 {
		atomic.StoreUint64(slot, h)
		s.used[h>>56]++
		s.size++
	}
}

// withRoom returns table i, with room for another member.
func (s *Set) withRoom(i int) *table {
	t := s.tables[i].Load()
	if t == nil {
		return s.replace(i, 1, nil)
	}
	used, slots := int(s.used[i]), len(*t)*bucketSlots
	switch {
	case used < slots/2+slots/4*i/tables: // tables fill evenly, and must not all grow at the same time
		return t
	case s.MaxBytes == 0 || 2*slots*8 <= s.MaxBytes/tables:
		return s.replace(i, 2*len(*t), *t)
	case used < slots/4*3:
		return t
	}
	s.size, s.used[i] = s.size-used, 0
	return s.replace(i, len(*t), nil)
}

// replace makes a new table i with the members of old. Readers may still be using the former one.
func (s *Set) replace(i, buckets int, old table) *table {
	t := make(table, buckets)
	clear(t) // a fresh page that is read first faults twice
	for b := range old {
		for _, h := range &old[b] {
			if h != 0 {
				*t.slot(h) = h
			}
		}
	}
	s.tables[i].Store(&t)
	return &t
}

func (t table) bucket(at uint64) *[bucketSlots]uint64 { return &t[at&uint64(len(t)-1)] }

// slot returns where h is, or would go.
func (t table) slot(h uint64) *uint64 {
	for at := h; ; at++ {
		b := t.bucket(at)
		for i := range b {
			if b[i] == h || b[i] == 0 {
				return &b[i]
			}
		}
	}
}

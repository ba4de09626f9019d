package client

import (
	"hash/maphash"
	"math/bits"

	"cloakroom"
)

// idSet collects distinct ids in the order of their first appearance. A map would hold a second copy of each id.
type idSet struct {
	ids   []cloakroom.Pseudonym
	slots []int32 // a hash table with linear probing: a position in ids plus one, or 0 if the slot is free
	seed  maphash.Seed
}

// newIDSet returns a set for at most n ids.
func newIDSet(n int) idSet {
	return idSet{
		ids:   make([]cloakroom.Pseudonym, 0, n),
		slots: make([]int32, 2<<bits.Len(uint(n))), // a power of two, and never more than half full
		seed:  maphash.MakeSeed(),
	}
}

// add appends id unless the set has it, and returns its position.
func (s *idSet) add(id cloakroom.Pseudonym) int {
	mask := uint64(len(s.slots) - 1)
	slot := maphash.Bytes(s.seed, id[:]) & mask
	for s.slots[slot] != 0 {
		if at := int(s.slots[slot]) - 1; s.ids[at] == id {
			return at
		}
		slot = (slot + 1) & mask
	}
	s.ids = append(s.ids, id)
	s.slots[slot] = int32(len(s.ids))
	return len(s.ids) - 1
}

// distinct returns ids without duplicates, in order of first appearance.
func distinct(ids []cloakroom.Pseudonym) []cloakroom.Pseudonym {
	set := newIDSet(len(ids))
	for _, id := range ids {
		set.add(id)
	}
	return set.ids
}

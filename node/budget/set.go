package budget

import "math/bits"

// set holds people in an open-addressed table that is at most half full. They are keyed
// hashes already, so a look-up costs a fraction of one in a map. The zero set is empty.
type set struct {
	slots   []uint64 // a power of two of them; 0 is a free slot
	hasZero bool
	size    int
}

func (s *set) has(person uint64) bool {
	if person == 0 {
		return s.hasZero
	}
	return len(s.slots) > 0 && *s.slot(person) == person
}

func (s *set) add(person uint64) {
	if s.has(person) {
		return
	}
	if s.size++; person == 0 {
		s.hasZero = true
		return
	}
	if old := s.slots; 2*s.size > len(old) {
		s.slots = make([]uint64, 2<<bits.Len(uint(s.size)))
		for _, other := range old {
			if other != 0 {
				*s.slot(other) = other
			}
		}
	}
	*s.slot(person) = person
}

// slot returns where the person is, or would go.
func (s *set) slot(person uint64) *uint64 {
	for i, mask := person, uint64(len(s.slots)-1); ; i++ {
		if slot := &s.slots[i&mask]; *slot == person || *slot == 0 {
			return slot
		}
	}
}
